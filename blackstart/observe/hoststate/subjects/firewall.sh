# shellcheck shell=sh

#: firewall
[ -O / ] || { echo 'unavailable listing them requires root'; exit 0; }
if command -v nft >/dev/null && listing=$(nft -j list ruleset 2>/dev/null); then
    # A ban list can have a million addresses.
    [ ${#listing} -lt 1000000 ] || listing="terse $(nft -j -t list ruleset)"
    printf 'json %s\n' "$listing"
    echo 'nft:'
    nft -s -t list ruleset 2>/dev/null
fi
# Only the start of each set is read, which shows whether it is a long block list.
! command -v ipset >/dev/null || ipset list -n 2>/dev/null | head -n 50 | while read -r name; do
    ipset save "$name" 2>/dev/null | head -n 22 | while read -r line; do printf '#ipset %s\n' "$line"; done
done
for six in '' 6; do
    echo "ip${six}tables:"
    set -- "ip${six}tables-save"
    # Rules may be in both back ends, whichever one the plain command uses.
    ! grep -qs . "/proc/net/ip${six}_tables_names" || ! command -v "ip${six}tables-legacy-save" >/dev/null ||
        set -- "ip${six}tables-nft-save" "ip${six}tables-legacy-save"
    for program; do
        ! command -v "$program" >/dev/null || "$program" 2>/dev/null
    done
done
:
