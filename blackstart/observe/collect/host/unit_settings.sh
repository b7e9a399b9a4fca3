# shellcheck shell=sh
# shellcheck disable=SC2086 # lists are split into words on purpose
# shellcheck disable=SC2016 # the programs for awk and sh are quoted on purpose
# shellcheck disable=SC2034 # the scripts that follow these parts use the variables

#: records
# Merges the unit file and drop-ins of each active service as they are on disk, which systemctl
# cannot show (systemd.unit(5), systemd.service(5), systemd.exec(5)). The result stays on the host:
# it contains command lines and environment variables.
shown=$(systemctl show --no-pager -p Id,Names,SubState,MainPID,Transient @UNITS@) || exit
# Without these properties, it would seem that no service runs.
[ -z "$shown" ] || for key in Id SubState MainPID; do
    case $shown in *"$key="*) ;; *) echo "systemctl lists no unit with the property $key" >&2; exit 1 ;; esac
done
records=$({
    for place in /etc/systemd/system.control /run/systemd/generator.early /etc/systemd/system \
        /etc/systemd/system.attached /run/systemd/system /run/systemd/generator \
        /usr/local/lib/systemd/system /usr/lib/systemd/system /lib/systemd/system \
        /run/systemd/generator.late; do
        printf '%s\n' "$place"/*.service "$place"/*service.d/*.conf
    done
    printf '%s\n\n' "$shown"
} | awk '
function swap(text, old, new,    at, done) {
    while ((at = index(text, old)) > 0) {
        done = done substr(text, 1, at - 1) new; text = substr(text, at + length(old))
    }
    return done text
}
function trim(text) { sub(/^[ \t]+/, "", text); sub(/[ \t\r]+$/, "", text); return text }
function specified(text) {
    if (text !~ /%/) return text
    text = swap(swap(swap(text, "%%", "\001"), "%i", instance), "%I", swap(instance, "-", "/"))
    text = swap(swap(swap(text, "%n", unit), "%N", stem), "%p", prefix)
    text = swap(swap(swap(text, "%t", "/run"), "%S", "/var/lib"), "%E", "/etc")
    text = swap(swap(text, "%L", "/var/log"), "%C", "/var/cache")
    return swap(text, "\001", "%")
}
function words(text, out,    count, at, char, quote, word, begun) {
    for (at = 1; at <= length(text) + 1; at++) {
        char = at > length(text) ? " " : substr(text, at, 1)
        if (char == "\\") { word = word char substr(text, ++at, 1); begun = 1 }
        else if (quote != "") { if (char == quote) quote = ""; else word = word char }
        else if (char == "\"" || char == "\047") { quote = char; begun = 1 }
        else if (char != " " && char != "\t") { word = word char; begun = 1 }
        else if (begun) { out[++count] = word; word = ""; begun = 0 }
    }
    return count + 0
}
function load(file,    status, line, held, section, key, value) {
    print "file " file
    while ((status = (getline line < file)) > 0) {
        line = trim(line)
        if (line ~ /^[#;]/) continue
        if (line ~ /\\$/) { held = held substr(line, 1, length(line) - 1) " "; continue }
        line = held line; held = ""
        if (line ~ /^\[/) section = line
        if (line !~ /=/) continue
        key = trim(substr(line, 1, index(line, "=") - 1))
        value = specified(trim(substr(line, index(line, "=") + 1)))
        if (key ~ /^(ExecCondition|Condition)/) conditional = 1
        if (section != "[Service]") continue
        if (value == "") size[key] = 0; else setting[key, ++size[key]] = value
    }
    close(file)
    if (status < 0) print "unreadable " file
}
function last(key) { return size[key] > 0 ? setting[key, size[key]] : "" }
function assign(text,    name) {
    name = trim(substr(text, 1, index(text, "=") - 1))
    if (name ~ /^[A-Za-z_][A-Za-z0-9_]*$/) variable[name] = substr(text, index(text, "=") + 1)
}
function environment(    at, count, i, list, file, status, line, value) {
    split("", variable)
    for (at = 1; at <= size["Environment"]; at++) {
        count = words(setting["Environment", at], list)
        for (i = 1; i <= count; i++) assign(list[i])
    }
    for (at = 1; at <= size["EnvironmentFile"]; at++) {
        file = setting["EnvironmentFile", at]
        if (!sub(/^-/, "", file)) print "need EnvironmentFile " file
        if (file ~ /[*?%]/) { print "flag unresolved unknown_variables"; continue }
        print "file " file
        while ((status = (getline line < file)) > 0) {
            value = trim(substr(line, index(line, "=") + 1))
            if (value ~ /^(".*"|\047.*\047)$/) value = substr(value, 2, length(value) - 2)
            assign(substr(line, 1, index(line, "=")) value)
        }
        close(file)
        if (status < 0) print "unreadable " file
    }
    for (line in variable) print "variable " line "=" variable[line]
}
function argument(word,    name, count, i, list) {
    if (word ~ /^\$[A-Za-z_][A-Za-z0-9_]*$/) {
        count = words(variable[substr(word, 2)], list)
        for (i = 1; i <= count; i++) print "word " list[i]
        return
    }
    if (word ~ /\$\{/) for (name in variable) word = swap(word, "${" name "}", variable[name])
    if (word ~ /\$\{|%|\\/) print "flag unresolved"
    print "word " word
}
function is_system_binary(file,    line) {
    if (file !~ /^(\/usr)?\/(s?bin|lib|libexec)\//) return 0
    getline line < file; close(file)
    return substr(line, 2, 3) == "ELF"
}
function commands(key,    at, count, i, list, marks) {
    for (at = 1; at <= size[key]; at++) {
        if (!(count = words(setting[key, at], list))) continue
        match(list[1], /^[-@:+!]*/); marks = substr(list[1], 1, RLENGTH)
        list[1] = substr(list[1], RLENGTH + 1)
        if (marks !~ /-/) print "need " key " " list[1]
        if (key != "ExecStart" || at > 1) continue
        if (marks ~ /[+!]/) print "flag privileged"
        if (is_system_binary(list[1])) print "binary " list[1]
        print "word " list[1]
        for (i = marks ~ /@/ ? 3 : 2; i <= count && list[i] != ";"; i++) argument(list[i])
    }
}
function each(key, label,    at, count, i, list) {
    for (at = 1; at <= size[key]; at++) {
        count = words(setting[key, at], list)
        for (i = 1; i <= count; i++) { sub(/:.*/, "", list[i]); print label list[i] }
    }
}
function binds_files(key,    at, count, i, list) {
    for (at = 1; at <= size[key]; at++) {
        count = words(setting[key, at], list)
        for (i = 1; i <= count; i++) if (list[i] ~ /:/ && list[i] !~ /^-?\/(dev|run)\//) return 1
    }
    return 0
}
function applies(directory,    name) {
    name = directory; sub(/\.d$/, "", name)
    if (name == "service" || name == template || index(" " unit_of["Names"] " ", " " name " ")) return 1
    return sub(/-\.service$/, "-", name) && index(unit, name) == 1
}
function report(    at, i, count, name, chosen, order, main, value) {
    unit = unit_of["Id"]; stem = unit; sub(/\.service$/, "", stem)
    prefix = stem; instance = template = ""
    if ((at = index(stem, "@")) > 0) {
        prefix = substr(stem, 1, at - 1); instance = substr(stem, at + 1)
        template = prefix "@.service"
    }
    main = unit in fragment ? fragment[unit] : template in fragment ? fragment[template] : ""
    if (main == "" || unit_of["Transient"] == "yes" || unit ~ /^user(-runtime-dir)?@/) return
    if (unit_of["SubState"] != "running" && unit_of["SubState"] != "exited") return
    print "unit " unit; print "state " unit_of["SubState"]; print "pid " unit_of["MainPID"]
    split("", size); conditional = 0
    load(main)
    for (at = 1; at <= dropins; at++) {
        if ((dropin_name[at] in chosen) || !applies(dropin_directory[at])) continue
        name = dropin_name[at]; chosen[name] = dropin[at]
        for (i = ++count; i > 1 && order[i - 1] > name; i--) order[i] = order[i - 1]
        order[i] = name
    }
    for (i = 1; i <= count; i++) load(chosen[order[i]])
    environment()
    if (last("PassEnvironment") last("PAMName") != "") print "flag unknown_variables"
    if (conditional) print "flag conditional"
    if (last("DynamicUser") ~ /^(yes|true|on|1)$/) print "flag dynamic"
    if (last("AmbientCapabilities") != "") print "flag capable"
    value = last("RootDirectory") last("RootImage") last("TemporaryFileSystem") last("MountImages")
    if (value last("ExtensionImages") last("ExecSearchPath") != "") print "flag isolated"
    if (binds_files("BindPaths") || binds_files("BindReadOnlyPaths")) print "flag isolated"
    if (last("LoadCredential") last("LoadCredentialEncrypted") != "") print "flag unresolved"
    print "user " last("User"); print "group " last("Group")
    each("SupplementaryGroups", "supplementary ")
    each("StateDirectory", "made /var/lib/"); each("LogsDirectory", "made /var/log/")
    each("CacheDirectory", "made /var/cache/"); each("ConfigurationDirectory", "made /etc/")
    value = last("WorkingDirectory")
    if (!sub(/^-/, "", value) && value != "") print "need WorkingDirectory " value
    print "directory " value
    count = split("ReadWritePaths ReadOnlyPaths ReadWriteDirectories ReadOnlyDirectories", order)
    for (i = 1; i <= count; i++) each(order[i], "need " order[i] " ")
    count = split("StandardOutput StandardError", order)
    for (i = 1; i <= count; i++) {
        value = last(order[i])
        if (sub(/^(file|append|truncate):/, "", value) && sub(/\/[^\/]*$/, "", value))
            print "need " order[i] " " value
    }
    commands("ExecStartPre"); commands("ExecStart"); commands("ExecStartPost")
    print "end"
}
/^\// {
    if ($0 ~ /\*/) next
    count = split($0, parts, "/"); name = parts[count]
    if (name ~ /\.conf$/) {
        dropin[++dropins] = $0; dropin_name[dropins] = name
        dropin_directory[dropins] = parts[count - 1]
    } else if (!(name in fragment)) fragment[name] = $0
    next
}
/=/ { unit_of[substr($0, 1, index($0, "=") - 1)] = substr($0, index($0, "=") + 1); next }
"Id" in unit_of { report(); split("", unit_of) }
') || exit

#: each_service
# Calls `examine` for each service, with its settings in variables (lists have one item a line) and
# its main command in "$@".
nl='
'
search=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
own_uid=$(id -u) isolation=''
has() { case "$flags " in *" $1 "*) ;; *) return 1 ;; esac; }
# Whether a file changed after the service started.
changed() {
    [ -n "$(find -H "$1" -maxdepth 0 -cnewer "/run/systemd/units/invocation:$unit" 2>/dev/null)" ]
}
# Sets `found` to the file of a program, which may be given by its name alone.
locate() {
    found=$1 rest=$2:
    case $1 in */*) [ -e "$1" ]; return ;; esac
    while [ -n "$rest" ]; do
        found=${rest%%:*}/$1 rest=${rest#*:}
        [ ! -f "$found" ] || return 0
    done
    found=$1; return 1
}
# `read` makes a system call for each of the thousands of bytes in a binary's first line, so awk has
# looked at the main program already.
first_line() {
    [ "$1" != "$binary" ] || { first='?ELF'; return; }
    first=''; [ -f "$1" ] && [ -r "$1" ] && { IFS= read -r first <"$1" || :; }
}
is_binary() { first_line "$1" && case $first in ?ELF*) ;; *) return 1 ;; esac; }
# Sets `entry` to what `getent DATABASE KEY` prints. A key that was found is not looked up again.
entries=''
look_up() {
    case $entries in
    *"$nl$1:$2:"*) entry=${entries#*"$nl$1:$2:"}; entry=${entry%%"$nl"*} ;;
    *) entry=$(getent "$1" "$2") && entries=$entries$nl$1:$2:$entry ;;
    esac
}
# Looks up a user, and the groups of the service, for `may` and `as_service`.
become() {
    uid='' home=/root
    case $1 in ''|root|0) return 0 ;; esac
    look_up passwd "$1" || return
    entry=${entry#*:*:}; uid=${entry%%:*} entry=${entry#*:}; gid=${entry%%:*}
    home=${entry%:*}; home=${home##*:}
    gids=$(id -G "$1")
    while [ "$gids" != "${gids#* }" ]; do gids=${gids%% *},${gids#* }; done
    for member in $supplementary $group; do
        look_up group "$member" || return
        entry=${entry#*:*:}; gids=$gids,${entry%%:*}
    done
    [ -z "$group" ] || gid=${entry%%:*}
}
# Runs test(1) with the permissions of that user. Only status 1 means that the test was false.
may() {
    if [ -z "$uid" ]; then test "$@"
    else setpriv --reuid="$uid" --regid="$gid" --groups="$gids" test "$@"; fi
    [ $? -ne 1 ]
}
# Sets `workdir` to the working directory of the service.
find_workdir() {
    case $directory in '~'|%h) workdir=$home ;; %h/*) workdir=$home${directory#%h} ;; *) workdir=${directory:-/} ;; esac
}
# Runs a program as that user, in the directory and environment of the service. The variables go
# through a pipe: they may be secret, and those that the user controls must not affect root.
# config_tests.sh sets `isolation`, which keeps the program from reaching servers.
# It may replace the shell, so call it only as the whole of a command substitution.
as_service() {
    find_workdir
    set -- sh -c 'cd "$1" 2>/dev/null; shift; while IFS= read -r line; do export "$line"; done; exec "$@"' \
        sh "$workdir" "$@"
    [ -z "$uid" ] || set -- setpriv --reuid="$uid" --regid="$gid" --groups="$gids" "$@"
    set -- env -i PATH="$search" HOME="$home" LC_ALL=C "$@"
    # shellcheck disable=SC2154 # config_tests.sh sets them
    case $isolation in
    supervisor) set -- python3 -IS -c "$syscall_supervisor" "$network" "$@" ;;
    namespace) set -- unshare --net "$@" ;;
    esac
    [ -n "$variables" ] || exec timeout -k 1 @SECONDS@ "$@" </dev/null
    printf '%s' "$variables" | timeout -k 1 @SECONDS@ "$@"
}
each_service() {
    cd / || exit
    IFS=$nl; set -f
    for record in $records; do
        value=${record#* }
        case ${record%% *} in
        unit) unit=$value flags='' files='' variables='' needs='' made='' supplementary='' words=''
            path=$search uid='' home=/root binary='' ;;
        state) state=$value ;;
        pid) pid=$value ;;
        binary) binary=$value ;;
        user) user=$value ;;
        group) group=$value ;;
        directory) directory=$value ;;
        flag) flags="$flags $value" ;;
        file) files=$files$value$nl ;;
        need) needs=$needs$value$nl ;;
        made) made=$made$value$nl ;;
        word) words=$words$value$nl ;;
        supplementary) supplementary=$supplementary$value$nl ;;
        variable) variables=$variables$value$nl
            case $value in PATH=*) path=${value#PATH=} ;; esac ;;
        unreadable) [ ! -e "$value" ] || flags="$flags unreadable" ;;
        end) IFS=$nl; set -f; examine $words </dev/null ;;
        esac
    done
    return 0
}
