# GnuTLS: p11tool exports a certificate and public keys without a login.

# shellcheck shell=bash disable=SC2154,SC2034 # run by Tests/clients/run, which says what is in the environment
set -euo pipefail

export_object() { p11tool --provider "$MODULE" --batch --export "pkcs11:token=$TOKEN;object=$1;type=$2" </dev/null; }

for kind in rsa:2048 EC:prime256v1; do
    step "$kind"
    name=export-${kind%%:*}
    tool --keypairgen --key-type "$kind" --label "$name" --id 43
    self_signed "$name" own
    openssl verify -check_ss_sig -CAfile own.pem own.pem
    openssl x509 -in own.pem -outform DER -out own.der
    tool --write-object own.der --type cert --label "$name" --id 43
    export_object "$name" cert | openssl x509 -outform DER | cmp - own.der
    export_object "$name" public | openssl pkey -pubin | cmp - <(openssl x509 -in own.pem -pubkey -noout)
    for type in privkey pubkey cert; do tool --delete-object --type "$type" --label "$name"; done
done
