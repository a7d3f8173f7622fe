# GnuTLS: p11tool makes pairs and brings keys along, certtool signs a certificate with one, and gnutls-serv serves TLS
# with it.

# shellcheck shell=bash disable=SC2154,SC2034 # run by Tests/clients/run, which says what is in the environment
set -euo pipefail

export GNUTLS_PIN=$APP_PIN
url="pkcs11:token=$TOKEN"

step "Pairs"
p11tool --provider "$MODULE" --login --generate-privkey=rsa --bits 2048 --label g-rsa --outfile rsa.pub "$url"
p11tool --provider "$MODULE" --login --generate-privkey=ecdsa --curve secp256r1 --label g-ec --outfile ec.pub "$url"
for name in g-rsa g-ec; do
    p11tool --provider "$MODULE" --login --test-sign "$url;object=$name" 2>&1 | tee sign.log
    [[ $(grep -c 'ok$' sign.log) == 3 ]] || fail "signing with $name"
done

step "Certificate"
cat >template <<'TEMPLATE'
cn = "localhost"
dns_name = "localhost"
ca
signing_key
cert_signing_key
tls_www_server
expiration_days = 2
TEMPLATE
certtool --provider "$MODULE" --generate-self-signed --load-privkey "$url;object=g-rsa;type=private" --load-pubkey rsa.pub \
    --template template --outfile server.pem
openssl verify -CAfile server.pem server.pem
p11tool --provider "$MODULE" --login --write --load-certificate server.pem --label g-cert "$url"
p11tool --provider "$MODULE" --list-all-certs "$url" | grep >/dev/null 'Label: g-cert'

step "TLS server"
gnutls-serv --provider "$MODULE" --x509keyfile "$url;object=g-rsa;type=private" --x509certfile server.pem --port "$PORT" \
    --http >server.log 2>&1 &
server=$!
trap 'kill "$server" 2>/dev/null || true' EXIT
wait_for_port 20
for _ in 1 2 3; do
    curl --silent --fail --max-time 20 --cacert server.pem "https://localhost:$PORT/" >page
done

step "Keys that are brought along"
p11tool --provider "$MODULE" --login --write --secret-key "$(openssl rand -hex 32)" --label g-secret "$url"
p11tool --provider "$MODULE" --login --list-all "$url" | grep >/dev/null 'Label: g-secret'
for kind in RSA EC; do
    case $kind in
        RSA) openssl genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:2048 -out own.key 2>/dev/null ;;
        EC) openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-384 -out own.key ;;
    esac
    p11tool --provider "$MODULE" --login --write --load-privkey own.key --label "g-own-$kind" "$url"
    certtool --provider "$MODULE" --generate-self-signed --load-privkey "$url;object=g-own-$kind;type=private" \
        --load-pubkey <(openssl pkey -in own.key -pubout) --template template --outfile own.pem
    cmp <(openssl x509 -in own.pem -pubkey -noout) <(openssl pkey -in own.key -pubout)
    openssl verify -CAfile own.pem own.pem
done

step "What cannot be copied is refused"
if p11tool --provider "$MODULE" --login --generate-privkey=ed25519 --label g-ed "$url"; then fail "an Ed25519 pair was made"; fi

step "Deleting"
for name in g-rsa g-ec g-cert g-secret g-own-RSA g-own-EC; do p11tool --provider "$MODULE" --login --batch --delete "$url;object=$name"; done
if p11tool --provider "$MODULE" --login --list-all "$url" | grep >/dev/null 'Label: g-'; then fail "objects are left"; fi
