#!/bin/sh
# Run by mmdebstrap on the finished root directory ($1), outside of it.
set -eu
root=$1
recipe=$(dirname "$0")
units=$root/etc/systemd/system

# Undo prepare.sh.
rm "$root/usr/sbin/deb-systemd-helper" "$root/usr/sbin/systemd-hwdb"

# The initramfs: busybox, our init, and the modules of disk and network card.
work=$root/tmp/initramfs
mkdir -p "$work/bin" "$work/modules"
cp "$root/usr/bin/busybox" "$work/bin/busybox"
install -m 755 "$recipe/init" "$work/init"
release=$(basename "$root"/lib/modules/*)
for module in virtio_blk virtio_net; do
    chroot "$root" modprobe --show-depends --set-version "$release" "$module"
done | awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | while read -r file; do
    name=$(basename "$file" .xz)
    chroot "$root" busybox unxz -c "$file" >"$work/modules/$name"
    echo "$name" >>"$work/modules/order"
done
chroot "$root" sh -c 'cd /tmp/initramfs && find . | sort | cpio --quiet --reproducible -o -H newc' \
    >"$root/boot/initrd.img-$release"
rm -r "$work"

# Decompressing NFS's modules takes an emulated CPU so long that mounts time out. kmod detects a
# module's format by its content, so the names stay.
chroot "$root" modprobe --show-depends --set-version "$release" --all \
    nfsv4 nfsd rpcsec_gss_krb5 sctp bridge br_netfilter veth overlay loop autofs4 ip_tables \
    nft_compat nft_chain_nat nf_conntrack_netlink xfrm_user |
    awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | while read -r file; do
    chroot "$root" busybox unxz -c "$file" >"$root/tmp/module"
    mv "$root/tmp/module" "$root$file"
done

# The seeds contain the stand-ins' sources. Python uses this bytecode only while it matches them.
programs=/usr/lib/blackstart-rack
mkdir -p "$root$programs"
cp -R "$recipe/../standins" "$recipe/../standins/pve" "$recipe/../standins/k3s" "$root$programs"
find "$root$programs" -type f ! -name '*.py' -delete
chroot "$root" python3 -m compileall -q --invalidation-mode checked-hash "$programs"
find "$root$programs" -name '*.py' -delete
chmod -R u=rwX,go=rX "$root$programs"

# With SOURCE_DATE_EPOCH, Debian's bytecode makes every import read and hash the source. Clear that
# flag (PEP 552).
chroot "$root" python3 - <<'PYTHON'
import glob

for path in glob.glob("/usr/lib/python3*/**/*.pyc", recursive=True):
    with open(path, "r+b") as file:
        if file.read(5)[4] == 0b11:
            file.seek(4)
            file.write(bytes([0b01]))
PYTHON

# Nothing runs unless the seed of a machine or guest asks for it.
mkdir -p "$root/etc/systemd/system-preset"
cat >"$root/etc/systemd/system-preset/00-blackstart.preset" <<'PRESET'
enable networking.service
enable ssh.service
disable *
PRESET
chroot "$root" systemctl preset-all --preset-mode=full
rm -f "$root"/etc/rc[S2345].d/S* "$root"/etc/init.d/*

# What a rack has no use for and what costs seconds on an emulated processor:
# first-boot work that the image is built without need of, unused kernel file
# systems, login consoles, and user sessions' own service managers.
for unit in apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer fstrim.timer \
    e2scrub_all.timer e2scrub_reap.service man-db.timer logrotate.timer \
    systemd-udev-settle.service ifupdown-pre.service systemd-pcrmachine.service \
    systemd-pcrphase.service systemd-tpm2-setup.service systemd-tpm2-setup-early.service \
    ldconfig.service systemd-journal-catalog-update.service systemd-sysusers.service \
    systemd-update-done.service systemd-hwdb-update.service systemd-firstboot.service \
    systemd-binfmt.service proc-sys-fs-binfmt_misc.automount \
    systemd-random-seed.service systemd-udev-load-credentials.service systemd-pstore.service \
    systemd-tmpfiles-setup-dev-early.service modprobe@.service user@.service \
    dev-hugepages.mount sys-kernel-debug.mount sys-kernel-tracing.mount \
    sys-kernel-config.mount sys-fs-fuse-connections.mount; do
    ln -sf /dev/null "$units/$unit"
done
mkdir -p "$root/etc/systemd/system-generators"
for generator in ssh gpt-auto hibernate-resume tpm2 debug import cryptsetup \
    veritysetup integritysetup rc-local sysv factory-reset; do
    ln -sf /dev/null "$root/etc/systemd/system-generators/systemd-$generator-generator"
done

# The network waits for its card alone, not for every device (ifupdown-pre settles udev).
mkdir -p "$units/networking.service.d" "$units/systemd-udev-trigger.service.d"
cat >"$units/networking.service.d/card.conf" <<'CARD'
[Unit]
Wants=sys-subsystem-net-devices-enp0s18.device
After=sys-subsystem-net-devices-enp0s18.device
CARD
# These hooks notify services that no machine runs.
rm -f "$root"/etc/network/if-*.d/bind9 "$root"/etc/network/if-*.d/resolved
# Disks by their names, the card's own name, the power button, and nothing else: each event of a
# guest's network card or disk would start half a dozen programs.
mkdir -p "$root/etc/udev/rules.d"
for rules in "$root"/usr/lib/udev/rules.d/*.rules; do
    ln -s /dev/null "$root/etc/udev/rules.d/${rules##*/}"
done
cat >"$root/etc/udev/rules.d/10-rack.rules" <<'RULES'
ACTION=="remove", GOTO="end"
SUBSYSTEM=="block", KERNEL=="vd*", IMPORT{builtin}="blkid", TAG+="systemd"
SUBSYSTEM=="block", KERNEL=="vd*", ENV{ID_FS_UUID_ENC}=="?*", SYMLINK+="disk/by-uuid/$env{ID_FS_UUID_ENC}"
SUBSYSTEM=="block", KERNEL=="vd*", ATTR{serial}=="?*", SYMLINK+="disk/by-id/virtio-$attr{serial}"
SUBSYSTEM=="net", KERNEL=="eth*|en*", IMPORT{builtin}="net_setup_link", NAME="$env{ID_NET_NAME}", TAG+="systemd", ENV{SYSTEMD_ALIAS}+="/sys/subsystem/net/devices/$name"
SUBSYSTEM=="input", KERNEL=="event*", TAG+="power-switch"
LABEL="end"
RULES
printf 'button\nevdev\n' >"$root/etc/modules-load.d/rack.conf"
cat >"$units/systemd-udev-trigger.service.d/few.conf" <<'FEW'
[Service]
ExecStart=
ExecStart=udevadm trigger --action=add --subsystem-match=block --subsystem-match=net \
    --subsystem-match=input
FEW

# Identity comes with the seed.
rm -f "$root"/etc/ssh/ssh_host_* "$root/var/lib/dbus/machine-id"
: >"$root/etc/machine-id"
rm -f "$root/etc/hostname" "$root/etc/resolv.conf"
rm -rf "$root"/var/lib/apt/lists/* "$root"/var/log/*.log "$root"/var/cache/apt/*
