# OpenVPN: a client whose key is in the cluster makes a connection with a server that asks for its certificate. Nothing
# of the network is changed: both work without a device.
# user: nobody

# shellcheck shell=bash disable=SC2154,SC2034 # run by Tests/clients/run, which says what is in the environment
set -euo pipefail

tool --keypairgen --key-type rsa:2048 --label v-key --id 54
self_signed v-key client
openssl x509 -in client.pem -outform DER -out client.der
tool --write-object client.der --type cert --label v-key --id 54
openssl req -x509 -newkey rsa:2048 -nodes -keyout server.key -out server.pem -subj /CN=server -days 2 2>/dev/null

openvpn --dev null --proto tcp4-server --local 127.0.0.1 --lport "$PORT" --tls-server --dh none --ca client.pem --cert server.pem \
    --key server.key --verb 3 >server.log 2>&1 &
server=$!
trap 'kill "$server" "${client:-$server}" 2>/dev/null || true' EXIT
wait_for_port 20
id=$(openvpn --show-pkcs11-ids "$MODULE" | sed -n 's/^ *Serialized id: *//p' | head -n 1)
[[ -n $id ]] || fail "no certificate is found"
# The PIN comes over the management interface, as from a graphical client.
python3 - "$PWD/management" <<'PROGRAM' &
import os, re, socket, sys, time
for _ in range(200):
    try:
        s = socket.socket(socket.AF_UNIX); s.connect(sys.argv[1]); break
    except OSError: time.sleep(0.1)
text = s.makefile("rw")
for line in text:
    asked = re.search(r"Need '(.*?)' password", line)
    if asked:
        pin = os.environ["APP_PIN"].replace("\\", "\\\\").replace('"', '\\"')
        text.write(f'password "{asked[1]}" "{pin}"\n'); text.flush()
PROGRAM
openvpn --dev null --proto tcp4-client --remote 127.0.0.1 "$PORT" --nobind --tls-client --ca server.pem --pkcs11-providers "$MODULE" \
    --pkcs11-id "$id" \
    --management "$PWD/management" unix --management-query-passwords --verb 3 >client.log 2>&1 &
client=$!
step "A connection"
for _ in {1..100}; do
    if grep -q 'Initialization Sequence Completed' client.log; then break; fi
    sleep 0.2
done
grep -q 'Initialization Sequence Completed' client.log || {
    tail -n 20 client.log server.log
    fail "no connection"
}
grep -q 'VERIFY OK' server.log
kill "$client" "$server"
wait "$client" "$server" || true
for type in privkey pubkey cert; do tool --delete-object --type "$type" --id 54; done
