# Making what a local cluster stands on: tokens, certificates and configuration files.
# Sourced by cluster/local/up, after lib.sh. Everything secret is written with mode 0600 and never appears in a
# command line, where any user of the machine could read it.

# shellcheck shell=bash
set -euo pipefail

readonly MODULE=/usr/lib/softhsm/libsofthsm2.so

# One SoftHSM token with its own configuration and folder, like an HSM of its own.
make_token() {
    local name=$1 so_pin pin
    local conf=$DIR/$name/softhsm2.conf
    if [[ -e $conf ]]; then return; fi
    install -d -m 0700 -- "$DIR/$name" "$DIR/$name/tokens" "$DIR/secrets"
    so_pin=$(openssl rand -hex 12)
    pin=$(openssl rand -hex 8)
    (
        umask 077
        printf '%s' "$so_pin" >"$DIR/secrets/$name.so-pin"
        printf '%s' "$pin" >"$DIR/secrets/$name.pin"
        cat >"$conf.new" <<CONFIGURATION
directories.tokendir = $DIR/$name/tokens
objectstore.backend = file
log.level = ERROR
slots.removable = false
CONFIGURATION
    )
    token_tool "$conf.new" "$so_pin" "$pin" --slot-index 0 --init-token --label "$name" --so-pin env:SO_PIN
    token_tool "$conf.new" "$so_pin" "$pin" --token-label "$name" --login --login-type so --so-pin env:SO_PIN \
        --init-pin --pin env:USER_PIN
    mv -- "$conf.new" "$conf"
}

token_tool() {
    local conf=$1 so_pin=$2 pin=$3 output
    shift 3
    if ! output=$(SOFTHSM2_CONF=$conf SO_PIN=$so_pin USER_PIN=$pin pkcs11-tool --module "$MODULE" "$@" 2>&1); then
        printf '%s\n' "$output" >&2
        fail "pkcs11-tool could not create the token of $conf"
    fi
}

certificates() {
    "$BIN/hsmcluster" certificates "$@" >/dev/null || fail "hsmcluster certificates $1 failed"
}

# Certificates live a year; all are made anew when one has less than a day left.
make_certificates() {
    local number path fresh=yes
    local files=("$DIR/ca/ca" "$DIR/client/admin" "$DIR/client/application")
    for ((number = 1; number <= NODES; number++)); do files+=("$DIR/node-$number/node"); done
    for path in "${files[@]}"; do
        # Loading the system's certificates would take most of the time.
        if ! SSL_CERT_FILE=/dev/null openssl x509 -checkend 86400 -noout -in "$path.pem" >/dev/null 2>&1; then
            fresh=no
            break
        fi
    done
    if [[ $fresh == yes ]]; then return; fi
    if [[ -n $(node_pids) ]]; then
        warn "the certificates expire within a day: cluster/local/down and up renew them"
        return
    fi
    step "Creating a CA and certificates"
    install -d -m 0700 -- "$DIR/client"
    rm -f -- "${files[@]/%/.pem}" "${files[@]/%/.key}"
    certificates init local --to "$DIR/ca"
    for ((number = 1; number <= NODES; number++)); do
        certificates node "$number" 127.0.0.1 localhost --authority "$DIR/ca" --to "$DIR/node-$number/node"
    done
    for path in admin application; do
        certificates client "$path" --authority "$DIR/ca" --to "$DIR/client/$path"
    done
}

# Who uses keys through applications: the user "app" with a password by chance. The nodes get its hash. With its name a
# PIN is no longer than 31 characters, which is all that some clients take.
make_application_user() {
    if [[ -s $DIR/secrets/application.pin ]]; then return; fi
    (
        umask 077
        password=$(openssl rand -hex 12)
        printf 'app:%s\n' "$password" >"$DIR/secrets/application.pin"
        printf '%s\n' "$password" | "$BIN/hsmcluster" users hash >"$DIR/secrets/application.hash"
    )
}

# What the provider reads: one file as on the machine of node 1, whose token hosts it uses, and any node once they are
# gone; and one as on a machine without any.
write_provider_configurations() {
    local number addresses='' remote site
    if [[ -e $DIR/client/provider.conf ]]; then return; fi
    for ((number = 1; number <= NODES; number++)); do
        if is_witness "$number"; then continue; fi
        addresses+="${addresses:+, }127.0.0.1:$(applications_port "$number")"
    done
    remote="nodes = $addresses
ca = $DIR/ca/ca.pem
certificate = $DIR/client/application.pem
key = $DIR/client/application.key"
    printf 'run-directory = %s\n%s\n' "$DIR/node-1/run" "$remote" >"$DIR/client/provider.conf"
    printf 'run-directory = %s\n%s\n' "$DIR/client/nothing" "$remote" >"$DIR/client/provider-remote.conf"
    if [[ $TOPOLOGY != two-sites ]]; then return; fi
    for site in east west; do
        printf '%s\nsite = %s\n' "$(<"$DIR/client/provider-remote.conf")" "$site" \
            >"$DIR/client/provider-remote-$site.conf"
    done
}

print_endpoints() {
    local position name serving
    say "endpoints:"
    for position in "${!ENDPOINTS[@]}"; do
        name=${ENDPOINTS[position]}
        cat <<CONFIGURATION
  - name: $name
    module: $MODULE
    token: "pkcs11:token=$name"
    pin: { file: ../secrets/$name.pin }
    environment: { SOFTHSM2_CONF: ../$name/softhsm2.conf }
CONFIGURATION
        serving=$(nodes_of_endpoint "$position")
        if [[ -n $serving ]]; then say "    nodes: [$serving]"; fi
    done
}

# Written once: what somebody changes by hand stays.
write_node_configuration() {
    local number=$1 other site
    local file=$DIR/node-$number/node.yaml
    if [[ -e $file ]]; then return; fi
    {
        cat <<CONFIGURATION
cluster: local
node: $number
stateDirectory: .
listen:
  peers: "127.0.0.1:$(peers_port "$number")"
  api: "127.0.0.1:$(api_port "$number")"
  applications: "127.0.0.1:$(applications_port "$number")"
applications: { users: [{ name: app, role: user, passwordHash: '$(<"$DIR/secrets/application.hash")' }] }
tls: { authority: ../ca/ca.pem, certificate: node.pem, key: node.key }
nodes:
CONFIGURATION
        for ((other = 1; other <= NODES; other++)); do
            printf '  - { id: %d, address: "127.0.0.1:%d", api: "https://127.0.0.1:%d" }\n' \
                "$other" "$(peers_port "$other")" "$(api_port "$other")"
        done
        site=$(site_of_node "$number")
        if [[ -n $site ]]; then say "site: $site"; fi
        if is_witness "$number"; then say "witness: true"; else print_endpoints; fi
        # Clients that may do everything without an account.
        say "access: { bootstrap: [admin] }"
        # Clients that may see derived keys (hsmcluster diversify --reveal).
        say "revealDerivedKeys: [admin]"
        if ((${#ENDPOINTS[@]} < 2)); then say "replicas: { minimum: 1, sources: 1 }"; fi
    } >"$file.new"
    mv -- "$file.new" "$file"
}

write_client_configuration() {
    local file=$DIR/client/client.yaml number addresses=''
    if [[ -e $file ]]; then return; fi
    for ((number = 1; number <= NODES; number++)); do
        addresses+="${addresses:+, }\"https://127.0.0.1:$(api_port "$number")\""
    done
    cat >"$file.new" <<CONFIGURATION
cluster: local
nodes: [$addresses]
tls: { authority: ../ca/ca.pem, certificate: admin.pem, key: admin.key }
CONFIGURATION
    mv -- "$file.new" "$file"
}
