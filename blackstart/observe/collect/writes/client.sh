# shellcheck shell=sh

#: files
# Prints the mounts of shares in all mount namespaces, and what is open for writing on them. It
# reads only procfs and sysfs, so it neither blocks on a dead mount nor triggers an automount.
{
    echo views; ls -ldn /proc/self/ns/mnt /proc/[0-9]*/ns/mnt /proc/[0-9]*/root
    echo directories; ls -ldn /proc/[0-9]*/cwd
    echo descriptors; ls -ln /proc/self/fd/ /proc/[0-9]*/fd/
    echo mappings; grep -H ' rw.s ' /proc/[0-9]*/maps
    echo loops; grep -H '' @SYS@/block/loop*/loop/backing_file
    echo swaps; cat @SWAPS@
    echo end
} 2>/dev/null | awk -v types=@TYPES@ -v named=@NAMED@ '
function first_line(file,  line) { line = ""; getline line <file; close(file); return line }
function after(text, mark) { return substr(text, index(text, mark) + length(mark)) }
function pid_in(text) { text = after(text, "/proc/"); sub("/.*", "", text); return text }
function read_mounts(pid, view,  file, line, field, type) {
    file = "/proc/" pid "/mountinfo"
    while ((getline line <file) > 0) {
        split(line, field, " "); split(after(line, " - "), type, " ")
        gsub(/\\040/, " ", field[5])
        count[view]++; ids[view, count[view]] = field[1]; points[view, count[view]] = field[5]
        if (type[1] !~ types || field[1] in shares) continue
        shares[field[1]] = 1
        split(field[3], type, ":"); devices[sprintf("%02x:%02x", type[1], type[2])] = field[1]
        print "mount " line
    }
    close(file)
}
function mount_of(view, path,  number, point, longest, id) {
    for (number = 1; number <= count[view]; number++) {
        point = points[view, number]
        if (length(point) < longest || (point != "/" && index(path "/", point "/") != 1)) continue
        longest = length(point); id = ids[view, number]
    }
    return id
}
# The kernel prints the path that a loop device or swap file has in the namespace that opened it.
function report_device(kind, device, path,  id, view) {
    id = mount_of("own", path)
    for (view in count) if (!(id in shares)) id = mount_of(view, path)
    if (id in shares) print kind, id, device, path
}
function report_file(pid, id, access, inode, link, path,  unit) {
    if ((id, access, path) in reported) return
    reported[id, access, path] = 1
    if (!(pid in processes)) {
        processes[pid] = 1
        unit = first_line("/proc/" pid "/cgroup"); sub(".*[/:]", "", unit); gsub(" ", "_", unit)
        print "process", pid, (unit == "" ? "-" : unit), first_line("/proc/" pid "/comm")
    }
    print "file", id, pid, access, inode, link, path
    if (access == "rw" && tolower(path) !~ named && ++headers <= @MAX_HEADERS@)
        requests = requests "header " id " " link "\n"
}
BEGIN { read_mounts("self", "own"); if (!count["own"]) exit 1 }
NF == 1 && /^[a-z]+$/ { part = $1; next }
part == "views" && / -> / {
    pid = pid_in($0)
    if (/\/ns\/mnt -> /) { namespaces[pid] = $NF; next }
    # A process in a chroot sees only some of the mounts of its namespace.
    view = views[pid] = namespaces[pid] after($0, " -> ")
    if (!count[view]) read_mounts(pid, view)
}
# PostgreSQL opens its files on demand, so an idle server may have none open.
part == "directories" && / -> / {
    pid = pid_in($0); path = after($0, " -> "); id = mount_of(views[pid], path)
    if (id in shares && first_line("/proc/" pid "/comm") ~ /^post(gres|master)$/)
        report_file(pid, id, "w", "-", "-", path)
}
part == "descriptors" && /^\/proc\/.*:$/ { pid = pid_in($0) }
part == "descriptors" && /^l.w.* -> \// {
    fd = substr($0, 1, index($0, " -> ") - 1); sub(".* ", "", fd)
    file = "/proc/" pid "/fdinfo/" fd; id = ""; inode = "-"
    while ((getline line <file) > 0) {
        last = split(line, field, " ")
        if (field[1] == "mnt_id:") id = field[2]
        if (field[1] == "ino:") inode = field[2]
        if (field[1] == "lock:") { inode = field[last - 2]; sub(".*:", "", inode) }
    }
    close(file)
    if (id in shares)
        report_file(pid, id, /^lr/ ? "rw" : "w", inode, pid "/fd/" fd, after($0, " -> "))
}
part == "mappings" && $4 in devices {
    pid = pid_in($1); path = "/" after($0, " /"); id = mount_of(views[pid], path)
    range = after($1, ":"); sub(/^0+/, "", range); sub(/-0+/, "-", range)
    report_file(pid, id in shares ? id : devices[$4], "rw", $5, pid "/map_files/" range, path)
}
part == "loops" {
    device = substr($0, 1, index($0, "/loop/backing_file:") - 1)
    if (first_line(device "/ro") == "1") next
    sub(".*/", "", device); report_device("loop", device, after($0, "/backing_file:"))
}
part == "swaps" && $2 == "file" { gsub(/\\040/, " ", $1); report_device("swap", "-", $1) }
END { if (part == "end") printf "%scomplete\n", requests }
' | while IFS= read -r line; do
    case $line in 'header '*) ;; *) printf '%s\n' "$line"; continue ;; esac
    # Only the first bytes identify a database with an arbitrary name. This is the one read from a
    # share; after two timeouts, the remaining files stay unidentified.
    link=${line##* } id=${line#* }; id=${id%% *}
    case $stalled in *" $id "* | *' '*' '*' '*) continue ;; esac
    # shellcheck disable=SC2016 # the inner shell expands it
    bytes=$(timeout -k 1 @HEADER_S@ sh -c \
        '[ ! -f "$1" ] || exec od -An -v -tx1 -N @HEADER_BYTES@ "$1"' sh "/proc/$link" 2>/dev/null)
    case $? in
    0) # shellcheck disable=SC2086 # joins the lines
        echo header "$link" $bytes ;;
    124 | 125 | 137 | 143) stalled="$stalled $id " ;;
    esac
done
