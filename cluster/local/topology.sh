# Which node of a local cluster is in which site and opens which endpoint. Sourced by cluster/local/up, after lib.sh.

# shellcheck shell=bash
set -euo pipefail

default_endpoints() {
    local names=(hsm-{a..i}) count=3
    case $TOPOLOGY in
        attached) count=$NODES ;;
        # Two in each site, so that one site alone can hold the minimum of two replicas.
        two-sites) count=4 ;;
    esac
    (IFS=,; printf '%s' "${names[*]:0:count}")
}

is_witness() { [[ $TOPOLOGY == two-sites ]] && (($1 == NODES)); }

# Prints the site of node $1, or nothing.
site_of_node() {
    if [[ $TOPOLOGY != two-sites ]] || is_witness "$1"; then return; fi
    if (($1 <= NODES / 2)); then say east; else say west; fi
}

# Prints the nodes that open the endpoint at position $1 (from 0), or nothing when all do.
nodes_of_endpoint() {
    case $TOPOLOGY in
        attached) say "$(($1 % NODES + 1))" ;;
        two-sites)
            if (($1 * 2 < ${#ENDPOINTS[@]})); then
                seq -s ', ' 1 "$((NODES / 2))"
            else
                seq -s ', ' "$((NODES / 2 + 1))" "$((NODES - 1))"
            fi
            ;;
    esac
}
