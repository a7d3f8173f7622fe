# GnuPG through gnupg-pkcs11-scd: gpgsm signs with a key and a certificate of the cluster, as for e-mail.
# user: nobody

# shellcheck shell=bash disable=SC2154,SC2034 # run by Tests/clients/run, which says what is in the environment
set -euo pipefail

tool --keypairgen --key-type rsa:2048 --label g-key --id 53
self_signed g-key own
openssl x509 -in own.pem -outform DER -out own.der
tool --write-object own.der --type cert --label g-key --id 53

# Sockets have short paths.
GNUPGHOME=$(mktemp -d)
export GNUPGHOME
trap 'gpgconf --kill all; rm -rf -- "$GNUPGHOME"' EXIT
cat >"$GNUPGHOME/gnupg-pkcs11-scd.conf" <<CONFIGURATION
providers cluster
provider-cluster-library $MODULE
CONFIGURATION
# shellcheck disable=SC2016 # for the script
printf '%s\n' '#!/bin/sh' 'echo "OK ready"' 'while read -r word rest; do' \
    'case $word in GETPIN) printf "D %s\nOK\n" "$APP_PIN" ;; BYE) echo OK; exit ;; *) echo OK ;; esac' 'done' >"$GNUPGHOME/pinentry"
chmod 0700 "$GNUPGHOME/pinentry"
cat >"$GNUPGHOME/gpg-agent.conf" <<CONFIGURATION
scdaemon-program /usr/bin/gnupg-pkcs11-scd
pinentry-program $GNUPGHOME/pinentry
CONFIGURATION
step "The certificate"
gpgsm --batch --disable-crl-checks --learn-card 2>learn.log || true
gpgsm --batch --import own.der
print=$(gpgsm --with-colons --list-keys | sed -n 's/^fpr:*\([0-9A-F]*\):.*/\1/p' | head -n 1)
printf '%s S\n' "$print" >"$GNUPGHOME/trustlist.txt"
gpgconf --reload gpg-agent
step "Signing"
printf 'hello\n' >data
gpgsm --batch --disable-crl-checks --local-user "$print" --output data.p7s --detach-sign data
gpgsm --batch --disable-crl-checks --verify data.p7s data
for type in privkey pubkey cert; do tool --delete-object --type "$type" --id 53; done
