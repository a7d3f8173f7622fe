# A Java CA with SunPKCS11's default templates: keys are generated as session objects and stored with setKeyEntry.

# shellcheck shell=bash disable=SC2154,SC2034 # run by Tests/clients/run, which says what is in the environment
set -euo pipefail

printf 'name = ca\nlibrary = %s\nslot = %s\n' "$MODULE" "$(slot_id)" >ca.cfg
keystore() {
    keytool "$@" -keystore NONE -storetype PKCS11 -providerclass sun.security.pkcs11.SunPKCS11 -providerarg ca.cfg \
        -providername SunPKCS11-ca -storepass:env APP_PIN
}

step "generateKey, then setKeyEntry"
keystore -genseckey -alias archive -keyalg AES -keysize 256
keystore -genkeypair -alias ca -keyalg EC -groupname secp256r1 -dname CN=CA -ext bc:c -validity 30

step "Issuing a certificate"
keystore -exportcert -alias ca -rfc -file ca-root.pem
openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout leaf.key -subj /CN=leaf -out leaf.csr
keystore -gencert -alias ca -infile leaf.csr -rfc -outfile leaf.pem
openssl verify -CAfile ca-root.pem leaf.pem

for alias in archive ca; do keystore -delete -alias "$alias"; done
