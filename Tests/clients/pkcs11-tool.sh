# OpenSC's pkcs11-tool: pairs, secret keys, certificates and data as token objects, and what can be done with them.
# OpenSSL alone checks the results.

# shellcheck shell=bash disable=SC2154,SC2034 # run by Tests/clients/run, which says what is in the environment
set -euo pipefail

step "RSA pair"
tool --keypairgen --key-type rsa:2048 --label web --id 01
printf 'hello\n' >data
tool --sign --mechanism SHA256-RSA-PKCS --id 01 --input-file data --output-file data.sig
tool --read-object --type pubkey --id 01 --output-file web.pub
openssl dgst -sha256 -verify web.pub -keyform DER -signature data.sig data
tool --verify --mechanism SHA256-RSA-PKCS --id 01 --input-file data --signature-file data.sig | grep >/dev/null 'Signature is valid'
openssl pkeyutl -encrypt -pubin -inkey web.pub -keyform DER -in data -out data.rsa
[[ $(tool --decrypt --mechanism RSA-PKCS --id 01 --input-file data.rsa) == *hello* ]] || fail "decryption"

step "EC pair"
tool --keypairgen --key-type EC:prime256v1 --label small --id 02
openssl dgst -sha256 -binary data >digest
tool --sign --mechanism ECDSA --id 02 --input-file digest --output-file ec.sig --signature-format openssl
tool --read-object --type pubkey --id 02 --output-file ec.pub
openssl pkeyutl -verify -pubin -inkey ec.pub -keyform DER -in digest -sigfile ec.sig
openssl ecparam -name prime256v1 -genkey -noout -out peer.key
openssl pkey -in peer.key -pubout -outform DER -out peer.pub
tool --derive --mechanism ECDH1-DERIVE --id 02 --input-file peer.pub --output-file agreed
openssl pkeyutl -derive -inkey peer.key -peerkey ec.pub -peerform DER -out expected
cmp agreed expected

step "AES key"
tool --keygen --key-type AES:32 --label store --id 03
iv=000102030405060708090a0b0c0d0e0f
tool --encrypt --mechanism AES-CBC-PAD --iv "$iv" --id 03 --input-file data --output-file data.aes
[[ $(tool --decrypt --mechanism AES-CBC-PAD --iv "$iv" --id 03 --input-file data.aes) == *hello* ]] || fail "AES"

step "Certificate, public key and data"
openssl req -x509 -newkey rsa:2048 -nodes -keyout own.key -out own.pem -subj /CN=own -days 2 2>/dev/null
openssl x509 -in own.pem -outform DER -out own.der
tool --write-object own.der --type cert --label own --id 04
tool --read-object --type cert --id 04 --output-file read.der
cmp own.der read.der
openssl pkey -in own.key -pubout -outform DER -out own.pub
tool --write-object own.pub --type pubkey --label own --id 04
openssl dgst -sha256 -sign own.key -out own.sig data
tool --verify --mechanism SHA256-RSA-PKCS --id 04 --input-file data --signature-file own.sig | grep >/dev/null 'Signature is valid'
tool --write-object data --type data --label note
tool --read-object --type data --label note --output-file note
cmp data note

step "Keys that are brought along"
openssl rand 32 >secret
tool --write-object secret --type secrkey --key-type AES:32 --label brought --id 06
tool --encrypt --mechanism AES-CBC-PAD --iv "$iv" --id 06 --input-file data --output-file data.aes
openssl enc -aes-256-cbc -K "$(od -An -tx1 secret | tr -d ' \n')" -iv "$iv" -in data -out expected.aes
cmp data.aes expected.aes
tool --write-object own.key --type privkey --label own --id 04 --usage-sign
tool --sign --mechanism SHA256-RSA-PKCS --id 04 --input-file data --output-file data.sig
openssl dgst -sha256 -verify own.pub -keyform DER -signature data.sig data
tool --write-object peer.key --type privkey --label peer --id 07 --usage-sign --usage-derive
tool --sign --mechanism ECDSA --id 07 --input-file digest --output-file ec.sig --signature-format openssl
openssl pkeyutl -verify -pubin -inkey peer.pub -keyform DER -in digest -sigfile ec.sig

step "Names"
tool --id 02 --set-id 12 --type privkey
tool --sign --mechanism ECDSA --id 12 --input-file digest --output-file ec.sig --signature-format openssl
openssl pkeyutl -verify -pubin -inkey ec.pub -keyform DER -in digest -sigfile ec.sig

step "What is refused"
if pkcs11-tool --module "$MODULE" --token-label "$TOKEN" --keypairgen --key-type rsa:2048 --label free; then
    fail "no login was needed"
fi
# Only slot 1 has master keys.
if ! in_partition && tool --delete-object --type secrkey --label 'CMS MK 4099'; then
    fail "a master key was destroyed"
fi

step "Deleting"
for object in 'privkey 01' 'pubkey 01' 'privkey 12' 'pubkey 02' 'secrkey 03' 'cert 04' 'pubkey 04' 'privkey 04' 'secrkey 06' \
    'privkey 07'; do
    read -r type id <<<"$object"
    tool --delete-object --type "$type" --id "$id"
done
tool --delete-object --type data --label note
# Master keys stay.
[[ $(tool --list-objects | grep -A1 '^[A-Z].* [Oo]bject' | grep 'label:' | grep -vc 'CMS MK') == 0 ]] || fail "objects are left: $(tool --list-objects)"

step "The token's own test"
tool --test >test.log 2>&1 || cat test.log
grep -q 'MD5: OK' test.log
