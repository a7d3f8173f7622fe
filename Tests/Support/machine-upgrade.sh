# The part of Tests/machines that installs the previous release by hand and upgrades it under load.

# shellcheck shell=bash disable=SC2154 # shared with the script that sources this file
set -euo pipefail

# test_upgrade PREVIOUS_PACKAGE
test_upgrade() {
    local machine signer
    rm -rf -- "$shared"/{stop,tokens,authority,anna.token,"$NETWORK".*}
    cp -- "$1" "$shared/previous.deb"
    cp -- "$(dirname -- "$1")"/hsmcluster-provider_*.deb "$shared/previous-provider.deb"
    for machine in "${ALL_MACHINES[@]}"; do replace_machine "$machine"; done
    check "the previous release is installed by hand" install_previous
    check "its application signs in a partition" connect_previous
    cc -O2 -Wall -Wextra -Werror -I/usr/include/p11-kit-1 "$here/Support/signing-load.c" -o "$shared/signing-load"
    begin_check on "$APPLICATION_MACHINE" env --chdir=/srv/shared \
        bash -c "PIN=\$(cat /etc/hsmcluster/payments.pin) ./signing-load first"
    signer=$!
    begin_load
    for machine in 1 2 3; do check "node $machine is upgraded" upgrade_node "$machine"; done
    check "the upgraded cluster is healthy and generates a key" use_upgraded
    check "the provider is upgraded beside the running application" upgrade_provider
    end_load
    end_check "the PKCS#11 application met no failure in $(signatures) signatures" "$signer"
}

signatures() { grep -xE '[0-9]+' -- "$scratch/output-$signer" | tail -n 1; }
has_signed() { (($(signatures) + 0 > $1 + 0)); }
await_signatures() { until_true 60 has_signed "$(signatures)"; }

install_previous() {
    local machine name
    prepare_machines
    # A debug build needs libraries that a Debian 13 machine has only if it was upgraded from Debian 12.
    (cd -- "$shared" && apt-get download libzip4 libgfshare2)
    for machine in 1 2 3 "$CA_MACHINE"; do
        on "$machine" bash -c 'apt-get install --yes /srv/shared/{previous,libzip4_*,libgfshare2_*}.deb'
    done
    on "$APPLICATION_MACHINE" apt-get install --yes /srv/shared/previous-provider.deb
    as_operator "$CA_MACHINE" hsmcluster certificates init production
    for machine in 1 2 3; do
        as_operator "$CA_MACHINE" hsmcluster certificates node "$machine" "$NETWORK.$machine"
        on "$machine" bash -eu <<SCRIPT
cd /etc/hsmcluster
cp /srv/shared/authority/{ca.pem,node-$machine.*} .
(umask 077; head -n 1 /srv/shared/pins >credentials/hsm.pin)
hsmclusterd --init --config /etc/hsmcluster/node.yaml --cluster production --node $machine --hosts $NETWORK.{1,2,3}
sed -i '/^listen:/a\\  applications: "$NETWORK.$machine:7300"' node.yaml
systemctl daemon-reload
timeout 60 systemctl enable --now hsmclusterd
SCRIPT
    done
    until_true 60 enrol
    on 1 hsmcluster access change anna --role administrator --role custodian --role front-end --role auditor
    for name in A B C; do
        on 2 hsmcluster connections add "hsm-${name,}" --template softhsm --label "$name" --pin-credential hsm.pin
    done
    until_true 120 serves_all on 1 hsmcluster
    on 3 hsmcluster keystore add "HSM Keystore"
    on 1 hsmcluster masterkey generate --algorithm aes256 --yes
    card_key >"$shared/card-key"
}

card_key() { on 1 hsmcluster diversify --master "CMS MK 4099" --method an10922 --input 0102 | grep -o 'KCV [0-9A-F]*'; }

# Only the leader has the enrolment token.
enrol() {
    local machine
    for machine in 1 2 3; do
        on "$machine" hsmcluster access enrol anna --enrolment-file /var/lib/hsmcluster/enrolment-token \
            --to /srv/shared/anna.token && return
    done
}

connect_previous() {
    on 1 hsmcluster users add cms --partition default <<<'password of the CMS'
    on 1 hsmcluster partitions create payments
    on 1 hsmcluster users add payments --partition payments <<<'password of payments'
    as_operator "$CA_MACHINE" hsmcluster certificates client payments
    on "$APPLICATION_MACHINE" bash -eu <<SCRIPT
cd /etc/hsmcluster
cp /srv/shared/authority/{ca.pem,payments.*} .
echo 'payments:password of payments' >payments.pin
chown www-data payments.*
printf '%s\n' 'nodes = $NETWORK.1:7300, $NETWORK.2:7300, $NETWORK.3:7300' 'ca = /etc/hsmcluster/ca.pem' \
    'certificate = /etc/hsmcluster/payments.pem' 'key = /etc/hsmcluster/payments.key' >>provider.conf
SCRIPT
    sign_remotely generate
}

# The node and its three token hosts run the files that are installed now.
runs_new_programs() {
    [[ $(on "$1" bash -c 'readlink /proc/[0-9]*/exe' | grep -E 'hsm(cluster|token)d' | sort | uniq -c | xargs) == \
        '1 /usr/bin/hsmclusterd 3 /usr/bin/hsmtokend' ]]
}

# As in upgrade.md.
upgrade_node() {
    await_signatures
    as_operator "$1" bash -c 'apt install --yes ./hsmcluster_*.deb'
    until_true 60 on "$1" hsmcluster masterkey list
}

use_upgraded() {
    local machine
    for machine in 1 2 3; do until_true 120 runs_new_programs "$machine"; done
    until_true 60 is_well 1
    card_key | cmp - "$shared/card-key"
    on 2 hsmcluster masterkey generate --algorithm aes256 --yes | grep 'CMS MK 4100'
}

upgrade_provider() {
    as_operator "$APPLICATION_MACHINE" bash -c 'apt install --yes ./hsmcluster-provider_*.deb'
    on "$APPLICATION_MACHINE" test ! -e /usr/bin/hsmclusterd
    sign_remotely
    await_signatures
}
