# Java's SunPKCS11: keytool makes pairs with certificates in the cluster or takes them from a PKCS #12 file, jarsigner
# signs.
#
# CKA_TOKEN in the configuration makes keytool generate the key as a token object at once; java-ca.sh tests the default,
# a copy of a session key. `-providername` makes it generate there at all, and not in Java.

# shellcheck shell=bash disable=SC2154,SC2034 # run by Tests/clients/run, which says what is in the environment
set -euo pipefail

cat >java.cfg <<CONFIGURATION
name = cluster
library = $MODULE
slot = $(slot_id)
attributes(generate, CKO_PRIVATE_KEY, *) = {
  CKA_TOKEN = true
  CKA_SIGN = true
}
attributes(generate, CKO_PUBLIC_KEY, *) = {
  CKA_VERIFY = true
}
CONFIGURATION
keystore() {
    keytool "$@" -keystore NONE -storetype PKCS11 -providerclass sun.security.pkcs11.SunPKCS11 -providerarg java.cfg \
        -providername SunPKCS11-cluster -storepass:env APP_PIN
}

step "Pairs with certificates"
keystore -genkeypair -alias j-rsa -keyalg RSA -keysize 2048 -dname CN=signer -validity 30
keystore -genkeypair -alias j-ec -keyalg EC -groupname secp256r1 -dname CN=small -validity 30
keystore -list | tee list.log
[[ $(grep -c 'PrivateKeyEntry' list.log) == 2 ]] || fail "two entries are expected"
keystore -certreq -alias j-ec -file request.pem
openssl req -in request.pem -verify -noout

step "Pairs from a file"
export FILE_PASSWORD=from-a-file
for kind in rsa:2048 ec; do
    name=j-own-${kind%%:*}
    options=(-newkey "$kind")
    if [[ $kind == ec ]]; then options+=(-pkeyopt ec_paramgen_curve:P-256); fi
    openssl req -x509 "${options[@]}" -nodes -keyout own.key -out own.pem -subj "/CN=$name" -days 2 2>/dev/null
    openssl pkcs12 -export -inkey own.key -in own.pem -name "$name" -passout env:FILE_PASSWORD -out own.p12
    keytool -importkeystore -srckeystore own.p12 -srcstoretype PKCS12 -srcstorepass:env FILE_PASSWORD -srcalias "$name" \
        -destkeystore NONE -deststoretype PKCS11 -deststorepass:env APP_PIN -providerclass sun.security.pkcs11.SunPKCS11 \
        -providerarg java.cfg
done

step "Signing a file"
printf 'hello\n' >file
jar cf file.jar file
for name in j-rsa j-own-rsa j-own-ec; do
    jarsigner -keystore NONE -storetype PKCS11 -providerClass sun.security.pkcs11.SunPKCS11 -providerArg java.cfg \
        -storepass:env APP_PIN -signedjar signed.jar file.jar "$name"
    jarsigner -verify signed.jar | grep >/dev/null 'jar verified'
done

step "Deleting"
for alias in j-rsa j-ec j-own-rsa j-own-ec; do keystore -delete -alias "$alias"; done
if keystore -list | grep >/dev/null PrivateKeyEntry; then fail "entries are left"; fi
