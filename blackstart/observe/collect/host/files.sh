# shellcheck shell=sh

#: show
# $2 selects which lines of a file may leave the host:
# - words: bridge configuration (the file may also contain a wireless password)
# - names: udev rules that name something
# - forced: a single word, if a particular setting is present
# - first: commands that a unit runs before its main one
# - binding: one kernel setting
# - swap: one setting of kubelet
# - listen: where sshd listens, and how its unit starts
# - bound: where servers listen
# - table: all lines, without passwords in mount options
# - network: interfaces, bridges and VLANs (these files also have wireless and tunnel keys)
# A link to /dev/null masks a file with the same name elsewhere (systemd.network(5)).
#
# `read` makes a system call for each byte, so awk takes over in a server's long configuration. It
# reads on through a blocklist, of which it prints only the selected lines and `skip: COUNT`.
show() {
    [ -f "$1" ] || [ "$1" -ef /dev/null ] || return 0
    printf 'file %s\n' "$1"
    [ -r "$1" ] || { echo 'cut: not readable'; return 0; }
    row=0 before=''
    while IFS= read -r line || [ -n "$line" ]; do
        row=$((row + 1))
        [ "$row" -le @MOST_ROWS@ ] || { echo 'cut: too long'; break; }
        kept=$line
        case $2 in
        words) case $before$line in
            *\\*|*auto*|*allow-*|*iface*|*source*|mapping*) ;;
            *bridge*|*vlan*|*bond*|*slaves*|*ovs_*) ;;
            *) kept='' ;; esac ;;
        names) case $line in *NAME=*|*NAME:=*) ;; *) kept='' ;; esac ;;
        forced) case $line in *SYSTEMD_SULOGIN_FORCE=1*) kept=forced ;; *) kept='' ;; esac ;;
        first) case $line in ExecStartPre=?*) ;; *) kept='' ;; esac ;;
        network) case $line in
            permissions=?*) kept=permissions=hidden ;;
            *) word=${line%%[[:blank:]=]*}
            case $word in \[*|Name|MACAddress|PermanentMACAddress|Type|Kind|Driver|Path|Host|\
                Virtualization|KernelCommandLine|Property|SSID|Unmanaged|ActivationPolicy|Bridge|\
                Bond|VLAN|Id|VLANFiltering|DefaultPVID|RequiredForOnline|PVID|EgressUntagged|\
                WLANInterfaceType|BSSID|KernelVersion|Credential|Architecture|Firmware|volatile|\
                nm-generated|org.freedesktop.NetworkManager.origin|uuid|type|interface-name|\
                autoconnect|autoconnect-ports|id|parent|autoconnect-slaves|master|controller|\
                mac-address|vlan-filtering|vlan-default-pvid|vlans|DEVICE|HWADDR|UUID|TYPE|ONBOOT|\
                BRIDGE|MASTER|VLAN_ID|PHYSDEV|BRIDGE_UUID|MASTER_UUID|TEAM_MASTER|\
                TEAM_MASTER_UUID|NM_CONTROLLED|BRIDGING_OPTS|\
                BRIDGE_PORT_VLANS) ;; *) kept='' ;; esac ;; esac ;;
        binding) case $line in *ip_nonlocal_bind*) ;; *) kept='' ;; esac ;;
        bound) word=${line#"${line%%[![:blank:]]*}"}
            case ${word%%[[:blank:]=:]*} in @BOUND_KEYS@) ;; *) kept='' ;; esac ;;
        swap) case $line in *failSwapOn*|*--fail-swap-on*) ;; *) kept='' ;; esac ;;
        listen) case $line in [Ll]isten[Aa]ddress*|Restart*|ExecStartPre=?*) ;; *) kept='' ;;
            esac ;;
        table) for key in pass= passwd= password= password2=; do
            case $kept in *[,[:blank:]]"$key"*) ;; *) continue ;; esac
            tail=${kept#*[,[:blank:]]"$key"} head=${kept%"$tail"}
            kept=${head}hidden${tail#"${tail%%[,[:blank:]]*}"}
            done ;;
        esac
        case $line in *\\) before='\' ;; *) before='' ;; esac
        printf '%s:%s|\n' "$row" "$kept"
        [ "$2/$row" = bound/@SHELL_ROWS@ ] && command -v awk >/dev/null || continue
        awk -v row="$row" '++row > @MAX_SCANNED_ROWS@ || printed > 2 * @MOST_ROWS@ { print "cut: too long"; exit }
            { kept = /^[ \t]*(@BOUND_KEYS@)([ \t=:]|$)/ }
            row > @MOST_ROWS@ && !kept { skipped++; next }
            skipped { print "skip: " skipped; skipped = 0 }
            { print row ":" (kept ? $0 : "") "|"; printed++ }' ||
            echo 'cut: awk failed'
        break
    done <"$1"
}
