# OpenSSL 3 through pkcs11-provider: a public key and a certificate without a login, signing, and a TLS server.

# shellcheck shell=bash disable=SC2154,SC2034 # run by Tests/clients/run, which says what is in the environment
set -euo pipefail

plugin=$(openssl version -m | sed 's/^MODULESDIR: "\(.*\)"$/\1/')/pkcs11.so
if [[ ! -f $plugin ]]; then
    step "Downloading"
    "$here/../Support/debian-packages" "$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)-backports" package pkcs11-provider
    plugin=$PWD/package/root$plugin
fi
umask 077
printf '%s' "$APP_PIN" >pin
cat >anonymous.cnf <<CONFIGURATION
openssl_conf = start
[start]
providers = providers
[providers]
default = software
pkcs11 = pkcs11
[req]
distinguished_name = name
[name]
[software]
activate = 1
[pkcs11]
module = $plugin
pkcs11-module-path = $MODULE
activate = 1
CONFIGURATION
# SoftHSM crashes if it is finalized while OpenSSL shuts down.
if [[ $MODULE == *softhsm* ]]; then echo 'pkcs11-module-quirks = no-deinit' >>anonymous.cnf; fi
cat anonymous.cnf - >user.cnf <<<"pkcs11-module-token-pin = file:$PWD/pin"
anonymous() { OPENSSL_CONF=anonymous.cnf openssl "$@" </dev/null; }
logged_in() { OPENSSL_CONF=user.cnf openssl "$@"; }

printf 'hello\n' >data
for kind in rsa:2048 EC:prime256v1; do
    step "$kind"
    name=provider-${kind%%:*}
    url="pkcs11:token=$TOKEN;object=$name"
    tool --keypairgen --key-type "$kind" --label "$name" --id 44
    anonymous pkey -pubin -in "$url;type=public" -pubout -out key.pub
    logged_in dgst -sha256 -sign "$url;type=private" -out data.sig data
    openssl dgst -sha256 -verify key.pub -signature data.sig data

    logged_in req -new -x509 -key "$url;type=private" -subj /CN=localhost -addext subjectAltName=DNS:localhost -days 2 -out server.pem
    openssl x509 -in server.pem -outform DER -out server.der
    tool --write-object server.der --type cert --label "$name" --id 44
    anonymous x509 -in "$url;type=cert" -outform DER | cmp - server.der

    OPENSSL_CONF=user.cnf openssl s_server -key "$url;type=private" -cert "$url;type=cert" -accept "127.0.0.1:$PORT" \
        -www -quiet >server.log 2>&1 &
    server=$!
    trap 'kill "$server" 2>/dev/null || true' EXIT
    wait_for_port 20
    curl --silent --fail --noproxy '*' --max-time 20 --cacert server.pem "https://localhost:$PORT/" >page || fail "$(cat server.log)"
    kill "$server"
    wait "$server" || true
    for type in privkey pubkey cert; do tool --delete-object --type "$type" --label "$name"; done
done
