# strongSwan: its tool makes a certificate with a key of the cluster, as its daemon signs with it.
# user: nobody

# shellcheck shell=bash disable=SC2154,SC2034 # run by Tests/clients/run, which says what is in the environment
set -euo pipefail

cat >strongswan.conf <<CONFIGURATION
libstrongswan {
  plugins {
    pkcs11 {
      modules { cluster { path = $MODULE } }
    }
  }
}
pki { load = pkcs11 random nonce x509 revocation constraints pubkey pkcs1 pkcs8 pem openssl }
CONFIGURATION
export STRONGSWAN_CONF=$PWD/strongswan.conf
for kind in rsa:2048 EC:prime256v1; do
    step "$kind"
    tool --keypairgen --key-type "$kind" --label i-key --id 55
    # Without a terminal the PIN is read from standard input. SoftHSM crashes when the program has ended, so what it
    # wrote at once counts.
    printf '%s\n' "$APP_PIN" | setsid --wait stdbuf -o0 pki --self --type priv --keyid 55 --dn CN=gateway --lifetime 2 --outform pem >own.pem || true
    openssl verify -CAfile own.pem own.pem
    for type in privkey pubkey; do tool --delete-object --type "$type" --id 55; done
done
