# shellcheck shell=sh
# shellcheck disable=SC2086 # lists are split into words on purpose

#: numbers
# number FILE OFFSET LENGTH [big] sets $value; magic FILE OFFSET sets $magic to 8 bytes in hex.
number() {
    value=0 factor=1
    for byte in $(od -An -v -tu1 -j "$2" -N "$3" "$1" 2>/dev/null); do
        if [ $# -gt 3 ]; then value=$((value * 256 + byte))
        else value=$((value + byte * factor)) factor=$((factor * 256)); fi
    done
}
magic() {
    magic=''
    for byte in $(od -An -v -tx1 -j "$2" -N 8 "$1" 2>/dev/null); do magic=$magic$byte; done
}

#: boot_files
# Each function that verifies $file, of $size bytes, sets $state and $reason.
# The header of a cpio entry ends with the length of its name and a checksum.
last_entry='0000000[Bb][0-9A-Fa-f]{8}TRAILER!!!'
list_kernels() {
@KERNELS@
}
reaches() {
    state=intact reason=''
    [ "$size" -ge "$1" ] || { state=damaged reason="it has only $size of $1 bytes"; return 1; }
}
decompress() {
    case $format in
    gzip) nice gzip -dc ;;
    zstd) nice zstd -dc ;;
    xz|lzma) nice xz -dc --single-stream ;;
    bzip2) nice bzip2 -dc ;;
    lz4) nice lz4 -dc ;;
    lzo) nice lzop -dc ;;
    esac
    echo "status $?." >&2
}
find_trailer() {
    if [ "$(head -c 4 | tr -dc 0-9)" != 0707 ]; then wc -c >/dev/null
    elif [ "$(tail -c 65536 | grep -acE "$last_entry")" = 0 ]; then echo 'without trailer'
    else echo 'with trailer'; fi
}
# stream OFFSET LENGTH. Padding or a further archive may follow the compressed data.
stream() {
    state=unknown reason=''
    magic "$file" "$1"
    case $magic in
    1f8b*) format=gzip ;;
    28b52ffd*) format=zstd ;;
    fd377a585a00*) format=xz ;;
    5d0000*) format=lzma ;;
    425a68*) format=bzip2 ;;
    02214c18*|04224d18*) format=lz4 ;;
    894c5a4f*) format=lzo ;;
    *) return ;;
    esac
    output=$({ tail -c "+$(($1 + 1))" "$file" | head -c "$2" | decompress | find_trailer; } 2>&1)
    case $format/$output in
    *'status 12'[67].*) state=unchecked reason="no $format decompressor is installed" ;;
    *'status 1'[3-9][0-9].*|*[Mm]emory*|*'nrecognized option'*|*'nvalid option'*)
        state=unchecked reason="the $format decompressor could not finish" ;;
    *'status 0.'*'without trailer'*) state=damaged reason='its cpio archive is truncated' ;;
    *'status 0.'*|gzip/*'status 2.'*|lz4/*'with trailer'*) state=intact ;;
    zstd/*'unsupported format'*'with trailer'*|zstd/*'unknown header'*'with trailer'*) state=intact ;;
    *) state=damaged reason="its $format data is truncated or corrupt" ;;
    esac
}
# An initrd is a series of cpio archives with zeros between them. Uncompressed archives come first,
# with microcode and already compressed modules. A boot configuration may end the file.
initrd() {
    [ "$(tail -c 12 "$file" | tr -dc '#A-Z')" != '#BOOTCONFIG' ] ||
        { number "$file" $((size - 20)) 4; size=$((size - 20 - value)); }
    at=0
    while magic "$file" $at; [ "${magic#30373037303[12]}" != "$magic" ]; do
        [ $at -gt 0 ] ||
            trailers=$(nice grep -aboE "$last_entry" "$file") ||
            [ $? -eq 1 ] || { state=unchecked reason='grep on this host cannot print byte offsets'; return; }
        state=damaged reason='its cpio archive is truncated' end=''
        for trailer in $trailers; do
            [ "${trailer%%:*}" -lt $at ] || { end=$((${trailer%%:*} + 26)); break; }
        done
        [ -n "$end" ] || return
        at=$size
        if next=$(cmp "$file" /dev/zero $end 2>/dev/null); [ -n "$next" ]; then
            next=${next%,*}; at=$((end + ${next##* } - 1))
        fi
        [ $at -ge "$size" ] || continue
        state=intact reason=''
        ! grep -aqE 'kernel/x86/microcode|early_cpio|\.ko\.(zst|xz|gz)' "$file" ||
            grep -aqE '0000000[57][0-9A-Fa-f]{8}(\./)?init' "$file" ||
            state=damaged reason='it ends before its main archive'
        return
    done
    stream $at $((size - at))
}
# The header of a kernel gives its length: x86's boot protocol, PE (EFI stub), ARM's zImage, ELF.
image() {
    if magic "$file" 514; [ "${magic#48647253}" != "$magic" ]; then
        number "$file" 497 1; setup=$((((value ? value : 4) + 1) * 512))
        number "$file" 500 4; reaches $((setup + value * 16 - 15)) || return
        number "$file" 584 4; at=$((setup + value))
        number "$file" 588 4; magic "$file" $at
        # Only gzip has the uncompressed length itself; the build appends it to other formats.
        case $magic in 1f8b*) ;; *) value=$((value - 4)) ;; esac
        [ $value -le 0 ] || stream $at $value
        [ $state = damaged ] || state=intact reason=''
        return
    fi
    if magic "$file" 36; [ "${magic#18286f01}" != "$magic" ]; then
        number "$file" 40 4; at=$value; number "$file" 44 4; reaches $((value - at))
        return
    fi
    magic "$file" 0
    case $magic in
    4d5a*)
        reaches 64 && number "$file" 60 4 && at=$value && reaches $((at + 24)) || return
        magic "$file" $at; [ "${magic#50450000}" != "$magic" ] || { state=unknown; return; }
        number "$file" $((at + 6)) 2; count=$value
        number "$file" $((at + 20)) 2; at=$((at + 24 + value))
        while reaches $at && [ $count -gt 0 ]; do
            number "$file" $((at + 16)) 4; length=$value
            number "$file" $((at + 20)) 4; reaches $((value + length)) || return
            at=$((at + 40)) count=$((count - 1))
        done ;;
    7f454c460201*) number "$file" 40 4; reaches $((value + 64)) ;;
    7f454c460202*) number "$file" 44 4 big; reaches $((value + 64)) ;;
    *) stream 0 "$size" ;;
    esac
}
# Only kernels that may boot next are verified: a pinned one, GRUB's default, and the two newest,
# because sort(1) and boot loaders order some releases differently.
listed=$(list_kernels)
read -r running </proc/sys/kernel/osrelease
case $running in *+rpt-rpi-*) board=+rpt-rpi-${running##*+rpt-rpi-} ;; *) board='' ;; esac
chosen=$(printf '%s\n' "$listed" | grep -e "^image .*$board\$" |
    grep -vE '\.(dpkg-[a-z]+|rpmsave|rpmnew|sig)$' | sort -ruV | head -n 2
    printf '%s\n' "$listed" | grep '^saved '; cat @PINS@ 2>/dev/null)
printf '%s\n' "$listed" | while read -r word kind release file; do
    [ "$word" = path ] || continue
    case $chosen in *"$release"*) ;; *) continue ;; esac
    if [ ! -s "$file" ]; then state=damaged reason='it is empty'
    elif [ ! -r "$file" ] || ! size=$(stat -L -c %s "$file"); then
        state=unreadable reason='only root can read it'
    elif magic "$file" 0; [ "${magic#27051956}" != "$magic" ]; then
        number "$file" 12 4 big; reaches $((value + 64)) # U-Boot's wrapper
    elif [ "$kind" = image ]; then image
    else initrd; fi
    printf '%s %s %s\n' "$state" "$file" "$reason"
done

#: grub_images
# A BIOS runs the core image that grub-install embedded after the MBR, which loads modules from
# /boot. If the host has booted since the modules were written, the two are known to match.
[ ! -e /sys/firmware/efi ] && [ ! -s @PARTITIONS@ ] || exit 0
for directory in /boot/grub/i386-pc /boot/grub2/i386-pc ''; do
    [ -n "$directory" ] || exit 0
    [ ! -e "$directory/normal.mod" ] || break
    hidden "$directory/normal.mod"
done
booted=$(grep '^btime ' /proc/stat) && written=$(stat -c %Y "$directory/normal.mod") || exit
[ "$written" -gt "${booted#btime }" ] || exit 0
for disk in /sys/block/*; do
    [ -e "$disk/device" ] && read -r sectors <"$disk/size" && [ "$sectors" != 0 ] || continue
    disk=/dev/${disk##*/}
    case ${disk##*/} in sr*|fd*) continue ;; esac
    [ -e "$disk" ] || continue
    [ -r "$disk" ] || { printf 'unreadable %s %s\n' "$disk" "$directory"; continue; }
    head -c 440 "$disk" | grep -aq GRUB || continue
    # The MBR names the image's first sector, which ends with the place and length of the rest.
    number "$disk" 92 6; first=$((value * 512))
    tail -c "+$((first + 1))" "$disk" | head -c 512 | grep -aq loading || continue
    number "$disk" $((first + 500)) 6; rest=$((value * 512))
    number "$disk" $((first + 508)) 2; length=$((value > 23 ? 11264 : (value - 1) * 512))
    # grub-install patches the first two sectors, and what follows GRUB's kernel differs by disk.
    # It removes core.img before it copies the modules, so a failed run leaves none.
    state=stale
    [ ! -e "$directory/core.img" ] || {
        cmp -s -n $length "$directory/core.img" "$disk" 1024 $((rest + 512))
        case $? in 0) state=current ;; 1) ;; *) state=unreadable ;; esac
    }
    printf '%s %s %s\n' $state "$disk" "$directory"
done
