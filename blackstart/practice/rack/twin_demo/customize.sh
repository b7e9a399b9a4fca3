#!/bin/sh
# Turns a Debian root directory ($1) into the demo host. mmdebstrap runs it as a hook.
set -eu
cd "$1"
echo demo >etc/hostname
printf '127.0.0.1 localhost\n10.0.2.15 demo\n' >etc/hosts
rm -f etc/resolv.conf && : >etc/resolv.conf
echo 'LABEL=root / ext4 defaults 0 1' >etc/fstab
cat >etc/systemd/network/lan.network <<'END'
[Match]
Name=en*
[Network]
Address=10.0.2.15/24
Gateway=10.0.2.2
END

# A service that reads its settings only when it starts.
mkdir -p srv/photos root/.ssh
echo photos >srv/photos/index.html
echo 'directory=/srv/photos' >etc/photos.conf
cat >usr/local/bin/photos <<'END'
#!/bin/sh
set -eu
. /etc/photos.conf
exec busybox httpd -f -p 8080 -h "$directory"
END
chmod +x usr/local/bin/photos
cat >etc/systemd/system/photos.service <<'END'
[Unit]
Description=Family photos
After=network.target
[Service]
ExecStart=/usr/local/bin/photos
[Install]
WantedBy=multi-user.target
END
chroot . systemctl -q enable systemd-networkd photos
chroot . systemctl -q disable apt-daily.timer apt-daily-upgrade.timer e2scrub_all.timer fstrim.timer
# No root password exists, so the emergency shell must open without one.
mkdir etc/systemd/system/emergency.service.d
printf '[Service]\nEnvironment=SYSTEMD_SULOGIN_FORCE=1\n' >etc/systemd/system/emergency.service.d/root.conf

# Without KVM, each of these costs seconds in every boot.
fast='mitigations=off nowatchdog audit=0 lsm=capability SYSTEMD_SECCOMP=0'
chroot . systemctl -q mask getty-static.service dev-hugepages.mount dev-mqueue.mount \
    sys-kernel-debug.mount sys-kernel-tracing.mount sys-kernel-config.mount \
    sys-fs-fuse-connections.mount modprobe@.service grub-common.service e2scrub_reap.service \
    systemd-logind.service systemd-networkd-persistent-storage.service \
    systemd-network-generator.service systemd-udev-load-credentials.service
mkdir -p etc/systemd/system-generators
for name in debug getty gpt-auto hibernate-resume rc-local run ssh system-update sysv tpm2; do
    ln -s /dev/null "etc/systemd/system-generators/systemd-$name-generator"
done
touch etc/.updated var/.updated
# host.py waits for this line before it connects.
mkdir -p etc/systemd/system/ssh.service.d
printf '[Service]\nExecStartPost=-/bin/sh -c "echo sshd >/dev/ttyS0"\n' >etc/systemd/system/ssh.service.d/announce.conf

# grub-install needs a block device; image.py writes core.img behind the MBR instead.
kernel=$(basename boot/vmlinuz-*)
mkdir -p boot/grub
cp -r usr/lib/grub/i386-pc boot/grub/
chroot . grub-mkimage -O i386-pc -o /boot/grub/i386-pc/core.img -p '(,msdos1)/boot/grub' \
    biosdisk part_msdos ext2
cat >boot/grub/grub.cfg <<END
set timeout=0
menuentry 'Debian GNU/Linux' {
    linux /boot/$kernel root=LABEL=root ro quiet $fast
    initrd /boot/initrd.img-${kernel#vmlinuz-}
}
END
