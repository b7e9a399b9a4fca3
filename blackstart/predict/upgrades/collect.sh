# shellcheck shell=sh
# shellcheck disable=SC2013,SC2016,SC2046,SC2086 # formats are quoted, and lists are split, on purpose

#: shared
# Each output line begins with a tag; package_plan.py parses them.
newline='
'
in_use() {
@IN_USE@
}
# Print the modules in use as MODULES.DEP:FILE, for the running kernel if its directory still
# exists.
modules() {
    read -r running </proc/sys/kernel/osrelease
    [ -e "/lib/modules/$running/modules.dep" ] || running=''
    in_use | grep -F "/modules/$running${running:+/}"
}
tagged() { sed -E "s/^/$1 /" -; }
grep -sE '^(VERSION_ID|(VERSION|UBUNTU|DEBIAN)_CODENAME)=' /etc/os-release | tagged os
date '+now %s'

#: apt
# Run apt without a binary cache, log, lock or hooks, and with temporary files in memory. Hide its
# downloads from it: even a simulation deletes one whose size is wrong.
export TMPDIR=/dev/shm
echo 'manager apt'
targets=$(apt-get @UNWRITTEN@ indextargets --no-release-info \
    --format '$(FILENAME) $(SITE) $(RELEASE)' 'Created-By: Packages') || exit
printf '%s\n' "$targets" | while read -r file site suite; do
    [ -n "$file" ] || continue
    state=unlisted stem=$file
    for list in "$file"*; do [ ! -e "$list" ] || state=listed; done
    while [ "$stem" != "${stem%_*}" ]; do
        stem=${stem%_*}
        for list in "${stem}_InRelease" "${stem}_Release"; do
            [ -f "$list" ] || continue
            state=listed
            [ "$list" != "$previous" ] || break 2
            previous=$list
            echo suite
            grep -m 5 -E '^(Origin|Label|Suite|Version|Codename): ' "$list" | tagged field
            break 2
        done
    done
    printf '%s %s %s\n' $state "$site" "$suite"
done
# An update that fails, or finds nothing new, leaves no trace except Ubuntu's stamp file.
stat -c 'updated %Y' /var/lib/apt/lists/ /var/lib/apt/periodic/update-success-stamp 2>/dev/null
stat -c 'configured %Y' /etc/apt/sources.list /etc/apt/sources.list.d/*.list \
    /etc/apt/sources.list.d/*.sources 2>/dev/null
for file in /var/lib/dpkg/updates/[0-9]*; do
    [ ! -e "$file" ] || { echo 'unfinished the journal of dpkg'; break; }
done
states=$(dpkg-query -W -f '${db:Status-Status} ${Package}\n') || exit
printf '%s\n' "$states" | grep -E '^(half-|unpacked)' | cut -d ' ' -f 2 | tagged unfinished
printf '%s\n' "$states" | grep -E '^installed \S*-headers-[0-9]' | cut -d ' ' -f 2 | tagged tool
simulate() {
    printf '#clear %s;\n' APT::Install::Pre-Invoke APT::Install::Post-Invoke-Success AptCli::Hooks |
        apt-get @UNWRITTEN@ -c /dev/stdin -o quiet=1 -o APT::Get::Show-Versions=false "$@" \
        -s dist-upgrade 2>&1
}
plan=$(simulate)
printf 'status %s\n' $?
printf '%s\n' "$plan" | grep -v '^Conf ' | tagged plan
# apt 2.4 and 2.6 list phased updates, and everything that depends on them, as kept back. Packages
# that are kept back even with phased updates included have another cause.
case $plan in *'kept back:'*)
    unphased=$(simulate -o APT::Get::Always-Include-Phased-Updates=true) &&
        printf '%s\n' "$unphased" | grep -vE '^(Inst|Conf|Remv) ' | tagged unphased ;;
esac

rows=$(printf '%s\n' "$plan" | grep -E '^(Inst|Remv) ' | cut -d ' ' -f 1-4 | tr ' []' ',||')
old='' new='' kernels='' debs='' lists='' scripts='' last='' replaced=' '
# A row is `Inst,NAME,|OLD|,(NEW`, `Inst,NAME,(NEW,...` or `Remv,NAME,|OLD|`.
for row in $rows; do
    name=${row#*,}; name=${name%%,*}
    case $row in *,"$name,|"*) old="$old $name" ;; esac
    [ "${row%%,*}" = Inst ] || continue
    version=${row#*'('}; version=${version%%,*}
    new="$new $name=$version"
    case $name in linux-image-[0-9u]*|*-kernel-[0-9]*-pve*) kernels=yes ;; esac
    case $version in *:*) version=${version%%:*}%3a${version#*:} ;; esac
    for file in /var/cache/apt/archives/"${name%:*}_${version}_"*.deb; do
        [ ! -f "$file" ] || { debs="$debs$newline${name%:*} $file"; echo "downloaded ${name%:*}"; }
    done
done
if [ -n "$new" ]; then
    shown=$(apt-cache @UNWRITTEN@ show $new) || exit
    printf '%s\n' "$shown" |
        grep -E '^(Package|Installed-Size|Size|Replaces|Provides|Armbian-Kernel-Version-Family): ' |
        tagged show
fi

if [ -n "$old" ]; then
    dpkg-query -W -f 'size ${Package} ${Installed-Size}\n' $old || exit
    for name in $old; do
        for list in "/var/lib/dpkg/info/$name.list" "/var/lib/dpkg/info/$name":*.list; do
            [ ! -f "$list" ] || lists="$lists $list"
        done
    done
    # Packages that hold a kernel, and have no release in their name, replace it in place.
    for row in $(grep -HE '^(/usr)?/lib/modules/[^/]+/modules\.builtin$' /dev/null $lists); do
        stem=${row%%.list:*}; name=${stem##*/}; name=${name%:*}; file=${row%/*}
        case $name in *"${file##*/}"*) continue ;; esac
        kernels=yes replaced="$replaced$name "
        printf 'kernel %s %s\n' "$name" "${file##*/}"
    done
    for row in $(grep -HE '/systemd/system/[^/]+\.service$' /dev/null $lists); do
        stem=${row%%.list:*}; name=${stem##*/}
        printf 'unit %s %s\n' "${name%:*}" "${row##*/}"
        [ "$stem" = "$last" ] || scripts="$scripts $stem.postinst $stem.prerm"
        last=$stem
    done
    for file in $(grep -lsE '^[^#]*(_dh_action=|(invoke|systemctl).*[ -])restart' /dev/null $scripts)
    do name=${file##*/}; name=${name%.*}; printf 'restarts %s\n' "${name%:*}"; done

    # dpkg prompts for a file that the user and the package have changed differently. A deletion is
    # a change for dpkg, but not for ucf. ucf's files are generated during installation. No digest
    # leaves the host.
    diverted=$newline$(cat /var/lib/dpkg/diversions 2>/dev/null)$newline
    shipped() {
        dpkg-query -W -f '${Package}\n${Conffiles}\n' $old | while read -r path sum flag; do
            if [ -z "$sum" ]; then name=${path:-$name}
            elif [ -z "$flag" ] && { [ -f "$path" ] || [ ! -e "$path" ]; }; then
                printf '%s %s %s dpkg\n' "$sum" "$path" "$name"
            fi
        done
        [ ! -r /var/lib/ucf/registry ] || while read -r name path; do
            case "$old " in *" $name "*) ;; *) continue ;; esac
            while read -r sum file; do
                [ "$file" != "$path" ] || printf '%s %s %s ucf\n' "$sum" "$path" "$name"
            done </var/lib/ucf/hashfile
        done </var/lib/ucf/registry
    }
    known=$(shipped)
    sums=$(md5sum /dev/null $(printf '%s\n' "$known" | cut -d ' ' -f 2) 2>/dev/null)
    printf '%s\n' "$known" | while read -r sum path name keeper; do
        case $sums$newline in *"$sum  $path$newline"*) continue ;; esac
        case $diverted in *"$newline$path$newline"*) continue ;; esac
        [ -f "$path" ] || [ "$keeper" = dpkg ] || continue
        case $keeper$debs in
        dpkg*"$newline$name "*) file=${debs#*"$newline$name "}; file=${file%%"$newline"*} ;;
        *) printf 'edited %s possible %s\n' "$name" "$path"; continue ;;
        esac
        if hidden "$path" >/dev/null || closed "$path" >/dev/null; then
            printf 'edited %s possible %s\n' "$name" "$path"; continue
        fi
        dpkg-deb --ctrl-tarfile "$file" | tar -xOf - ./conffiles 2>/dev/null | grep -qxF "$path" ||
            continue
        next=$(dpkg-deb --fsys-tarfile "$file" | tar -xOf - ".$path" | md5sum)
        case "$sum  $path$newline$sums$newline" in
        *"${next%% *}  $path$newline"*) ;;
        *) printf 'edited %s certain %s\n' "$name" "$path" ;;
        esac
    done
fi

[ -n "$kernels" ] || exit 0
for name in $replaced; do
    dpkg-query -W -f 'tool ${Package}=${Version}\n' "linux-headers-${name#linux-image-}" \
        "$name-headers" 2>/dev/null
done
set --; names=''
for row in $(modules); do
    printf 'module %s\n' "${row#*:}"
    place=${row%/modules.*:*}; set -- "$@" "*${place#/lib}/${row#*:}*"
    name=${row##*/}; names="$names|${name%.ko}"
    # Ubuntu links NVIDIA's modules on the host; their package has only the parts.
    case $row in *:kernel/nvidia*) file=${row#*:}
        set -- "$@" "*${place#/lib}/${file%/*}/bits/$name*" ;;
    esac
done
[ $# -gt 0 ] || exit 0
dpkg-query -S "$@" 2>/dev/null | tagged owner
names="/($(printf '%s\n' "${names#|}" | tr _- ..))\.ko"
printf '%s\n' "$debs" | while read -r name file; do
    case $replaced in *" $name "*) ;; *)
        case $name in *headers*|*-dbg*) continue ;; *-[0-9]*.[0-9]*.[0-9]*) ;; *) continue ;; esac ;;
    esac
    files=$(dpkg-deb --fsys-tarfile "$file" | tar -tf -) || continue
    case $files in *.ko*) printf 'inspected %s\n' "$name" ;; esac
    builtin=$(printf '%s\n' "$files" | grep -m 1 '/modules\.builtin$')
    { printf '%s\n' "$files"
      [ -z "$builtin" ] || dpkg-deb --fsys-tarfile "$file" | tar -xOf - "$builtin"
    } | grep -oE "$names" | tagged "ships $name"
done
:

#: sealed
# Runs in a private mount namespace, in which the host is read-only and logs go to memory. If that
# cannot be set up, nothing is run.
mount -n -o remount,bind,ro / || exit
for place in /boot /etc /etc/pve /root /usr /var /var/cache /var/cache/dnf /var/lib /var/lib/dnf \
    /var/lib/rpm /var/lib/vz /var/tmp; do
    [ -d $place ] || continue
    mount -n --rbind $place $place && mount -n -o remount,bind,ro $place || exit
done
for place in @SCRATCH@; do
    [ ! -d $place ] || mount -n -t tmpfs -o mode=755 scratch $place || exit
done

#: dnf
# dnf writes logs, locks and indexes even for a query. It gets a symlink tree of its cache and a
# copy of its state, both in memory.
echo 'manager dnf'
cache=/var/cache/dnf
case $(readlink -f "$(command -v dnf)") in *dnf5) cache=/var/cache/libdnf5 ;; esac
stat -c 'updated %Y' $cache/*/repodata/* 2>/dev/null | sort -u | tail -n 1
[ ! -d $cache ] || cp -Rs $cache /tmp/cache || exit
for place in /usr/lib/sysimage/libdnf5 /var/lib/dnf; do
    [ -d $place ] || continue
    cp -RL $place "/tmp/state_${place##*/}" && mount -n --rbind "/tmp/state_${place##*/}" $place || exit
done
rpm -qa --qf 'have %{NAME} %{ARCH} %{EVR}\n' || exit
# dnf keeps several versions of whatever provides one of these names (installonlypkgs, dnf.conf(5)).
own=$(grep -sE '^installonlypkgs[[:blank:]]*=' /etc/dnf/dnf.conf | cut -d = -f 2- | tr -d '\r' | tr , ' ')
rpm -q --qf 'installonly %{NAME}\n' --whatprovides kernel kernel-PAE 'installonlypkg(kernel)' \
    'installonlypkg(kernel-module)' 'installonlypkg(vm)' 'multiversion(kernel)' $own |
    grep '^installonly '
kernels=$(rpm -q --qf '[kernel %{=NAME} %{PROVIDENAME} %{PROVIDEVERSION}\n]' \
    --whatprovides kernel kernel-uname-r | grep -E '^kernel \S+ kernel(-uname-r)? ')
[ -z "$kernels" ] || printf '%s\n' "$kernels"
export LC_ALL=C.UTF-8 LANGUAGE=C FORCE_COLUMNS=400 DNF5_FORCE_COLUMNS=400
plan=$(dnf --assumeno --cacheonly --setopt=cachedir=/tmp/cache --setopt=system_cachedir=/tmp/cache \
    --setopt=persistdir=/tmp/state_dnf --setopt=logdir=/tmp \
    '--setopt=*.skip_if_unavailable=0' upgrade 2>&1)
printf 'status %s\n' $?
printf '%s\n' "$plan" | tagged plan
names=$(printf '%s\n' "$plan" | grep -oE '^ ( +replacing +)?[[:alnum:]]\S*' | grep -oE '\S+$' | sort -u)
[ -n "$names" ] || exit 0
files=$(rpm -q --qf '[%{=NAME} %{FILEFLAGS:fflags}, %{FILEDIGESTS}, %{FILENAMES}\n]' $names |
    grep -E '^\S+ [a-z]*c[a-z]*,|/systemd/system/[^/]+\.service$')
printf '%s\n' "$files" | while read -r name flags sum path; do
    case $flags$path in
    */systemd/system/*.service)
        printf 'unit %s %s\n' "$name" "${path##*/}"
        [ "$name" = "$last" ] || ! rpm -q --qf '%{POSTUN}%{POSTTRANS}' "$name" | grep -q restart ||
            printf 'restarts %s\n' "$name"
        last=$name ;;
    # rpm leaves a file with `noreplace` alone, and a `ghost` has no content.
    *[ng]*,/*) ;;
    *) [ ! -f "$path" ] || [ ${#sum} != 65 ] || [ "$(sha256sum <"$path")" = "${sum%,}  -" ] ||
        printf 'edited %s possible %s\n' "$name" "$path" ;;
    esac
done
due=no
for name in $names; do case $name/$kernels in kernel*|*/*"kernel $name "*) due=yes ;; esac; done
[ $due = yes ] || exit 0
for row in $(modules); do
    printf 'module %s\n' "${row#*:}"
    for file in "${row%/modules.*:*}/${row#*:}"*; do
        name=$(rpm -qf --qf '%{NAME}\n' "$(readlink -f "$file")" 2>/dev/null) || continue
        printf 'owner %s: %s\n' "${name%%"$newline"*}" "$file"
    done
done
:

#: manager
if command -v apt-get >/dev/null && [ -s /var/lib/dpkg/status ]; then
@APT@
elif command -v dnf >/dev/null && [ ! -e /run/ostree-booted ]; then
@DNF@
else echo 'manager none'; fi

#: ground
read -r running </proc/sys/kernel/osrelease
for path in /usr/ /var/cache/ /boot/ /boot/efi/ /efi/; do
    [ ! -d $path ] || printf 'space %s %s %s\n' $path "$(stat -c %d $path)" \
        "$(stat -f -c '%S %f' $path)"
done
for file in "/boot/vmlinuz-$running" "/boot/vmlinux-$running"; do
    [ ! -f "$file" ] || stat -L -c 'image %s' "$file"
done
for file in "/boot/initrd.img-$running" "/boot/initramfs-$running.img"; do
    [ ! -f "$file" ] || stat -L -c 'initrd %s' "$file"
done
for path in /boot/efi/ /efi/; do
    for file in "$path"*/"$running"/linux "$path"EFI/Linux/*"$running"*.efi; do
        [ ! -f "$file" ] || printf 'copy %s\n' $path
    done
done
# A file in /etc/kernel/install.d takes the place of the one of its name in /usr/lib.
for file in /etc/kernel/postinst.d/* /usr/share/kernel/postinst.d/* /etc/kernel/install.d/*.install \
    /usr/lib/kernel/install.d/*.install; do
    case $file in
    /usr/lib/kernel/*) [ ! -e "/etc/kernel/install.d/${file##*/}" ] || continue ;;
    *.dpkg-*) continue ;;
    esac
    [ -f "$file" ] && [ -x "$file" ] || continue
    case ${file##*/} in
    *initramfs-tools) ! command -v update-initramfs >/dev/null || echo 'maker initramfs-tools' ;;
    *dracut*) ! command -v dracut >/dev/null || echo 'maker dracut' ;;
    *tiny-initramfs*|*booster*|*mkosi*) printf 'maker %s\n' "${file##*/}" ;;
    esac
done
# Before version 8, Red Hat's kernels call dracut through this program.
! command -v new-kernel-pkg >/dev/null || echo 'maker dracut'
! grep -qsE '"live-restore"\s*:\s*true' /etc/docker/daemon.json || echo live-restore

#: rules
# Routing policy rules that a restart of systemd-networkd removes, and the setting that keeps them.
# Only names of tunnels and priorities leave the host.
within=/
top=${within%/}
for place in /etc /run /usr/local/lib /usr/lib; do
    for file in "$top$place/systemd/networkd.conf" "$top$place"/systemd/networkd.conf.d/*.conf; do
        [ -e "$file" ] && ! closed "$file" || continue
        value='' section=''
        while read -r line || [ -n "$line" ]; do
            case $line in '['*) section=${line%%]*} ;; esac
            case $section/$line in
            '[Network/ManageForeignRoutingPolicyRules'[=[:blank:]]*) value=${line#*=} ;;
            esac
        done <"$file"
        printf 'setting %s %s\n' "${file#"$top$place"/systemd/}" "$value"
    done
done
# wg-quick adds rules for a default route, unless Table names a table or is off.
for file in "$top"/etc/wireguard/*.conf; do
    [ -r "$file" ] || continue
    if grep -qiE '^\s*P(re|ost)Up\s*=[^#]*\bip (-[46] )?rule add' "$file" || {
        grep -qiE '^\s*AllowedIPs\s*=[^#]*/0\s*(,|#|$)' "$file" &&
        ! grep -iE '^\s*Table\s*=' "$file" | grep -qvE '=\s*auto\b'; }
    then file=${file##*/}; printf 'tunnel %s\n' "${file%.conf}"; fi
done
# networkd marks its own rules as static. Tailscale, with 5210 to 5270, puts its rules back.
! command -v ip >/dev/null || { ip -4 -details rule show; ip -6 -details rule show; } 2>/dev/null |
    grep -E ' proto ' | grep -vE '^(0|3276[67]|52[1357]0):| proto (kernel|static|dhcp|ra)\b' |
    cut -d : -f 1 | sort -u | sed -E 's/^/rule /' -
:

#: checker_wanted
# pve8to9 covers only the upgrade to version 9, so run it only if a source names that release.
command -v pve8to9 >/dev/null || exit 0
case $(dpkg-query -W -f '${Version}' pve-manager) in 8.*) ;; *) exit 0 ;; esac
grep -qsE '^\s*(deb\s[^#]*\s|Suites:([^#]*\s)?)trixie' /etc/apt/sources.list \
    /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources || exit 0

#: checker
# pve8to9 always exits with 0. Outside the read-only namespace it would write its update list, apt's
# caches and the configuration of external Ceph storage.
echo 'checker pve8to9'
said=$(ANSI_COLORS_DISABLED=1 pve8to9) || exit
printf '%s\n' "$said" | grep -E 'FAIL(URES)?: '
