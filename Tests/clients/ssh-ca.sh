# OpenSSH as a certificate authority: ssh-keygen finds the CA's public key without a login, then signs with its pair.

# shellcheck shell=bash disable=SC2154,SC2034 # run by Tests/clients/run, which says what is in the environment
set -euo pipefail

# shellcheck disable=SC2016 # for the script
printf '#!/bin/sh\nprintf "%%s\\n" "$APP_PIN"\n' >askpass
chmod 0700 askpass
ssh-keygen -q -t ed25519 -N '' -f user

for kind in rsa:2048 EC:prime256v1; do
    step "$kind"
    name=ssh-ca-${kind%%:*}
    tool --keypairgen --key-type "$kind" --label "$name" --id 42
    SSH_ASKPASS=/bin/false SSH_ASKPASS_REQUIRE=force ssh-keygen -D "$MODULE" | grep " $name\$" >ca.pub
    SSH_ASKPASS=$PWD/askpass SSH_ASKPASS_REQUIRE=force ssh-keygen -s ca.pub -D "$MODULE" -I "$name" -n anna user.pub </dev/null
    # The signature is accepted only if the certificate is valid under the CA's key.
    printf 'anna cert-authority %s\n' "$(cat ca.pub)" >signers
    ssh-keygen -Y sign -f user-cert.pub -n test <ca.pub >signature
    ssh-keygen -Y verify -f signers -I anna -n test -s signature <ca.pub
    for type in privkey pubkey; do tool --delete-object --type "$type" --label "$name"; done
done
