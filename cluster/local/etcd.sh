# Three etcd members on loopback, as the control plane of a local cluster. Sourced by lib.sh.

# shellcheck shell=bash
set -euo pipefail

uses_etcd() { [[ -d $DIR/etcd ]]; }
etcd_port() { printf '%s' "$((BASE_PORT + 300 + $1))"; }
etcd_peer_port() { printf '%s' "$((BASE_PORT + 400 + $1))"; }
etcd_endpoints() { printf 'https://127.0.0.1:%s\n' "$(etcd_port 1)" "$(etcd_port 2)" "$(etcd_port 3)" | paste -sd,; }

# Sets MEMBERS to the members that $1 names: a number, or 'all'.
use_members() {
    if [[ ! $1 =~ ^([123]|all)$ ]]; then usage_error "not an etcd member: '$1' (use 1, 2, 3 or all)"; fi
    MEMBERS=("$1")
    if [[ $1 == all ]]; then MEMBERS=(1 2 3); fi
}

# Prints the pids of the given members.
etcd_pids() {
    local pid member
    uses_etcd || return 0
    for pid in $(candidate_pids); do
        read_arguments "$pid" || continue
        [[ ${ARGUMENTS[0]##*/} == etcd ]] || continue
        for member in "$@"; do
            if [[ ${ARGUMENTS[1]:-} == "--data-dir=$DIR/etcd/member-$member" ]]; then say "$pid"; fi
        done
    done
}

# Sends signal $1 to the members that $2 names, and reports it with the verb $3.
signal_etcd() {
    use_members "$2"
    signal "$1" etcd_pids "${MEMBERS[@]}"
    if ((SIGNALLED == 0)); then fail "no such etcd member is running"; fi
    say "$3 etcd member ${MEMBERS[*]}."
}

# etcd gets its own CA, so that the certificates of the cluster's clients give no access to it. The certificates have
# no common name, which the JSON gateway rejects once authentication is enabled.
make_etcd() {
    local folder=$DIR/etcd name file endpoints
    local -a request=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650)
    install -d -m 0700 -- "$folder"
    if [[ ! -e $folder/client.pem ]]; then
        "${request[@]}" -subj '/O=local etcd CA' -keyout "$folder/ca.key" -out "$folder/ca.pem" 2>"$folder/openssl.log"
        for name in member client; do
            "${request[@]}" -subj "/O=local etcd $name" -CA "$folder/ca.pem" -CAkey "$folder/ca.key" \
                -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1 \
                -keyout "$folder/$name.key" -out "$folder/$name.pem" 2>"$folder/openssl.log"
        done
    fi
    endpoints=$(etcd_endpoints)
    for file in "$DIR"/node-*/node.yaml; do
        if grep -q '^controlPlane:' "$file"; then continue; fi
        cat >>"$file" <<CONFIGURATION
controlPlane:
  etcd:
    endpoints: ["${endpoints//,/\", \"}"]
    tls: { authority: ../etcd/ca.pem, certificate: ../etcd/client.pem, key: ../etcd/client.key }
CONFIGURATION
    done
}

# Starts those of the given members that are not running, and waits until they listen.
start_etcd() {
    local member peers='' folder=$DIR/etcd client peer pid deadline=$((SECONDS + START_SECONDS))
    local -a tls=("cert-file=$folder/member.pem" "key-file=$folder/member.key" "trusted-ca-file=$folder/ca.pem"
        client-cert-auth)
    for member in 1 2 3; do peers+="${peers:+,}member-$member=https://127.0.0.1:$(etcd_peer_port "$member")"; done
    for member in "$@"; do
        if [[ -n $(etcd_pids "$member") ]]; then continue; fi
        check_ports_free "$(etcd_port "$member")" "$(etcd_peer_port "$member")"
        client=https://127.0.0.1:$(etcd_port "$member") peer=https://127.0.0.1:$(etcd_peer_port "$member")
        (
            close_descriptors
            exec setsid -- etcd "--data-dir=$folder/member-$member" "--name=member-$member" --pre-vote \
                "--listen-client-urls=$client" "--advertise-client-urls=$client" "--listen-peer-urls=$peer" \
                "--initial-advertise-peer-urls=$peer" "--initial-cluster=$peers" "${tls[@]/#/--}" \
                "${tls[@]/#/--peer-}" --logger=zap --log-level=warn </dev/null >>"$folder/member-$member.log" 2>&1
        ) &
        pid=$!
        disown "$pid"
        until [[ -n $(ss -Hltn "sport = :$(etcd_port "$member")") ]]; do
            if [[ $(process_state "$pid") == @(gone|dead) ]] || ((SECONDS >= deadline)); then
                fail "etcd member $member did not start; see $folder/member-$member.log"
            fi
            sleep 0.1
        done
    done
}
