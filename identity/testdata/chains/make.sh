#!/bin/sh
# Creates the chains for the tests of `tls::chain`, with OpenSSL 3.0. Each file contains a certificate
# and the CAs between it and root.pem. The keys are thrown away.
set -eu
keys=$(mktemp -d)
trap 'rm -r "$keys"' EXIT
cd "$(dirname "$0")"
ec="ec -pkeyopt ec_paramgen_curve:P-256"
# issue NAME ISSUER EXTENSIONS [SUBJECT [OPTIONS]]
issue() {
    openssl req -new -newkey $ec -nodes -keyout "$keys/$1.key" -subj "${4:-/O=Acme/CN=$1}" -out "$keys/csr" 2>/dev/null
    printf "$3\n" >"$keys/extensions"
    openssl x509 -req -in "$keys/csr" -CA "$keys/$2.pem" -CAkey "$keys/$2.key" -days 36500 \
        ${3:+-extfile "$keys/extensions"} ${5:-} -out "$keys/$1.pem" 2>/dev/null
    [ "$2" = root ] || cat "$keys/$2.pem" >>"$keys/$1.pem"
}
client() { issue "$@" && cp "$keys/$1.pem" .; }
ca="basicConstraints=critical,CA:TRUE"
leaf="basicConstraints=CA:FALSE"
pss="-sigopt rsa_padding_mode:pss"

openssl req -x509 -newkey rsa:2048 -nodes -keyout "$keys/root.key" -subj /CN=root -days 36500 -out "$keys/root.pem" 2>/dev/null
cp "$keys/root.pem" .
client any-usage root extendedKeyUsage=anyExtendedKeyUsage
client policy root certificatePolicies=critical,1.2.3.4
client pss root $leaf "" "$pss"
client pss-sha512 root $leaf "" "$pss -sha512 -sigopt rsa_pss_saltlen:0"
client pss-sha1 root $leaf "" "$pss -sha1"
client unknown-extension root 1.2.3.4=critical,ASN1:NULL
client no-signatures root "keyUsage=keyAgreement\ncertificatePolicies=critical,1.2.3.4"

issue for-servers root "$ca\nextendedKeyUsage=serverAuth\npolicyConstraints=critical,inhibitPolicyMapping:0"
client below-usage for-servers extendedKeyUsage=clientAuth
client v1-below for-servers ""
issue explicit root "$ca\npolicyConstraints=critical,requireExplicitPolicy:0"
client below-explicit explicit $leaf
issue no-ca root $leaf
client below-client no-ca $leaf
issue v1-ca root ""
client below-v1 v1-ca $leaf
issue no-signing root "$ca\nkeyUsage=digitalSignature\ncertificatePolicies=critical,1.2.3.4"
client below-no-signing no-signing $leaf
issue last root "$ca,pathlen:0"
issue beyond last $ca
client too-deep beyond $leaf

permitted="permitted;dirName:in,permitted;URI:.acme.test,permitted;email:acme.test,permitted;IP:10.0.0.0/255.0.0.0"
issue names root "$ca\nnameConstraints=critical,$permitted,excluded;dirName:out\n[in]\nO=Acme\n[out]\nO=Acme\nOU=Admins"
client within names subjectAltName=URI:spiffe://a.acme.test/app,email:a@acme.test,IP:10.1.2.3 "/O=ACME/CN=within"
client other-subject names $leaf /O=Other/CN=a
client excluded-subject names $leaf "/O=Acme/OU=admins/CN=a"
client other-uri names subjectAltName=URI:spiffe://a.acme.test@other.test/app
client other-email names subjectAltName=email:a@notacme.test
client other-address names subjectAltName=IP:11.1.2.3
issue "hosts CA" root "$ca\nnameConstraints=critical,permitted;DNS:acme.test"
client other-host "hosts CA" subjectAltName=DNS:notacme.test
