# OpenSSH: the public keys of the cluster as authorized keys, and a login to a server of this machine with one of them.

# shellcheck shell=bash disable=SC2154,SC2034 # run by Tests/clients/run, which says what is in the environment
set -euo pipefail

ssh-keygen -q -t ed25519 -N '' -f host
cat >sshd.conf <<CONFIGURATION
ListenAddress 127.0.0.1
Port $PORT
HostKey $PWD/host
AuthorizedKeysFile $PWD/authorized
StrictModes no
UsePAM no
PasswordAuthentication no
KbdInteractiveAuthentication no
PidFile none
CONFIGURATION
# shellcheck disable=SC2016 # for the script
printf '#!/bin/sh\nprintf "%%s\\n" "$APP_PIN"\n' >askpass
chmod 0700 askpass
# Where sshd separates privileges, unless it runs as nobody special.
if ((EUID == 0)); then mkdir -p /run/sshd; fi
/usr/sbin/sshd -D -e -f "$PWD/sshd.conf" >sshd.log 2>&1 &
server=$!
trap 'kill "$server" 2>/dev/null || true' EXIT
wait_for_port 20

for kind in rsa:2048 EC:prime256v1; do
    step "$kind"
    name=s-${kind%%:*}
    tool --keypairgen --key-type "$kind" --label "$name" --id 41
    SSH_ASKPASS=/bin/false SSH_ASKPASS_REQUIRE=force ssh-keygen -D "$MODULE" >keys
    grep " $name\$" keys >authorized
    answer=$(SSH_ASKPASS=$PWD/askpass SSH_ASKPASS_REQUIRE=force ssh -F none -p "$PORT" -I "$MODULE" \
        -o IdentityAgent=none -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null \
        -o PreferredAuthentications=publickey "$(id -un)@127.0.0.1" echo welcome) || {
        cat sshd.log
        fail "no login"
    }
    [[ $answer == welcome ]] || fail "another answer: $answer"
    tool --delete-object --type privkey --label "$name"
    tool --delete-object --type pubkey --label "$name"
done
