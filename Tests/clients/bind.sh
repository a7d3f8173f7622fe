# BIND: takes keys that are in the cluster for its own, and signs a zone with them.
# user: nobody

# shellcheck shell=bash disable=SC2154,SC2034 # run by Tests/clients/run, which says what is in the environment
set -euo pipefail

step "Building"
# Debian builds it without OpenSSL's engines, which are this version's only way to PKCS#11.
source=$("$DEBIAN_SOURCE" bind9 source)
(
    cd -- "$source"
    CFLAGS='-O0 -DOPENSSL_API_COMPAT=10100' ./configure --disable-doh --disable-geoip --disable-linux-caps --disable-static \
        --without-gssapi --without-json-c --without-libxml2 --without-lmdb --without-maxminddb --without-readline
    # Debian's changes are younger than what was generated from them, and concern nothing here.
    make=(make --jobs 2 ACLOCAL=: AUTOCONF=: AUTOHEADER=: AUTOMAKE=:)
    "${make[@]}" --directory lib
    "${make[@]}" --directory bin/dnssec dnssec-keyfromlabel dnssec-signzone
) >build.log 2>&1 || fail "$(tail -n 20 build.log)"
step "Keys"
tool --keypairgen --key-type EC:prime256v1 --label ksk --id 01 --usage-sign
tool --keypairgen --key-type EC:prime256v1 --label zsk --id 02 --usage-sign
configure_engine openssl.cnf 0
bind() { OPENSSL_CONF=$PWD/openssl.cnf "$source/bin/dnssec/$1" -E pkcs11 "${@:2}"; }
bind dnssec-keyfromlabel -a ECDSAP256SHA256 -l "pkcs11:token=$TOKEN;object=ksk" -f KSK example.
bind dnssec-keyfromlabel -a ECDSAP256SHA256 -l "pkcs11:token=$TOKEN;object=zsk" example.
step "Signing"
cat >example.zone <<'ZONE'
$TTL 300
example. SOA ns.example. root.example. 1 3600 600 86400 300
example. NS ns.example.
ns.example. A 192.0.2.1
ZONE
bind dnssec-signzone -S -o example. example.zone
dnssec-verify -o example. example.zone.signed
step "Deleting"
for label in ksk zsk; do
    tool --delete-object --type privkey --label "$label"
    tool --delete-object --type pubkey --label "$label"
done
