# shellcheck shell=bash
# The part of klamm-host for clusters with Secure=true: the certificate, the first administrator, and the script's login.

# On ECS, the task has this folder at the same path.
readonly KEYS=${SETTINGS%/*}
readonly KEYSTORE=$KEYS/keystore.pem
# This user is in the settings and not in the metadata. So nobody can delete it, and it exists before a recovery.
readonly HOST_USER=klamm-host
# A broker looks for a new keystore every 5 s.
readonly RELOAD_SECONDS=60

KLAMM_ADMIN=https://$ADMIN_ADDRESS
own_login=(--client-config "$KEYS/loopback.properties")
cluster_login=(--client-config "$KEYS/host.properties")
curl_login=(--config "$STATE/curl.conf")

# secure FOUNDERS: writes the files that the broker and this script need, and prints the broker's settings.
secure() {
    local password listener token_key registry_port
    # An unusable secret does not keep an instance with a certificate from restarting its broker.
    install_certificate || [[ -e $KEYSTORE ]] || fail "the broker has no certificate"
    password=$(secret "klamm/$CLUSTER/host")
    write_logins "$password"
    if (($1 == FOUNDERS)); then
        secret "klamm/$CLUSTER/administrator" | initial_users | write_private "$KEYS/initial-users"
        echo "klamm.initial.users=$KEYS/initial-users"
    fi
    for listener in '' listener.name.{admin,http,ingest,mqtt}.; do
        echo "${listener}ssl.keystore.location=$KEYSTORE"
    done
    # For the access keys of Firehose and Kinesis. Unlike the cluster's secret, this password never changes.
    token_key=$(printf 'tokens %s' "$password" | sha256sum)
    cat <<END
delegation.token.secret.key=${token_key%% *}
sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256,PLAIN
listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_$HOST_USER="$password";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
klamm.http.listeners=:8443
klamm.ingest.listeners=:8082
klamm.mqtt.listeners=:8883
END
    # Only on request: another program may have this port, and the broker would then not start.
    registry_port=$(parameter registry-port)
    if [[ $registry_port == open ]]; then
        print_if_known klamm.registry.listeners=:8081 "listener.name.registry.ssl.keystore.location=$KEYSTORE"
    fi
}

# Turns the administrator's secret, which is JSON or only the password, into lines for klamm.initial.users.
initial_users() {
    jq --raw-input --slurp --raw-output '(fromjson? | objects | select(.password)) // {password: sub("\\s+$"; "")}
        | "\(.username // "admin")=SCRAM-SHA-\(512, 256)=[password=\"\(.password)\"]"'
}

# Prints the operator's settings, followed by their super users together with this script's.
add_super_user() {
    local users
    # A backslash at the end continues a line.
    users=$(tr --delete '\r' <<<"$1" | sed -e ':join' -e '/\\$/{N; s/\\\n\s*//; b join}' |
        sed -n 's/^\s*super\.users\s*[=:]\s*//p' | tail -n 1)
    printf '%s\n\nsuper.users=%s;User:%s\n' "$1" "${users:-User:admin}" "$HOST_USER"
}

forget_administrator() {
    rm -f "$KEYS/initial-users"
}

write_logins() {
    local login
    login=$(printf '%s\n' security.protocol=SASL_SSL sasl.mechanism=PLAIN "sasl.username=$HOST_USER" "sasl.password=$1" \
        "ssl.ca.location=$KEYS/ca.pem" "bootstrap.servers=$(<"$STATE/name"):$CLIENT_PORT")
    write_private "$KEYS/host.properties" <<<"$login"
    # The certificate does not name 127.0.0.1, and nobody else can answer there.
    write_private "$KEYS/loopback.properties" <<<"$login"$'\nssl.endpoint.identification.algorithm=none'
    write_private "$STATE/curl.conf" <<<"insecure"$'\n'"user = $HOST_USER:$1"
}

# Replaces the keystore by the secret's, unless a broker could not start with that. Callers go on after a failure, so
# `set -e` does not apply here.
install_certificate() {
    local source text certificates
    source=$(parameter certificate) && text=$(secret "$source" | tr --delete '\r') || return
    [[ ! -e $KEYSTORE || $text != "$(<"$KEYSTORE")" ]] || return 0
    certificates=$(sed -n '/^-----BEGIN CERTIFICATE/,/^-----END CERTIFICATE/p' <<<"$text")
    if [[ $(openssl pkey -pubout -passin pass: <<<"$text" 2>&1) != "$(openssl x509 -pubkey -noout <<<"$text" 2>&1)" ]] ||
        ! openssl verify -no-CApath -no-CAstore -CAfile <(echo "$certificates") -verify_hostname "$(<"$STATE/name")" \
            <<<"$certificates" >/dev/null; then
        log "$source is not used: it needs a key, its valid certificate for *.$DOMAIN, and the issuers up to the root"
        return 1
    fi
    write_private "$KEYS/ca.pem" <<<"$certificates" && write_private "$KEYSTORE" <<<"$text" || return
    log "installed the certificate of $source"
}

# renew SERIAL_NUMBER: Secrets Manager may give the old value for a moment.
renew() {
    local deadline=$((SECONDS + RELOAD_SECONDS)) presented
    while true; do
        install_certificate
        presented=$(timeout 10 openssl s_client -connect "$ADMIN_ADDRESS" </dev/null 2>/dev/null |
            openssl x509 -noout -serial -enddate 2>/dev/null) || true
        [[ $presented != "serial=$1"$'\n'* ]] || break
        ((SECONDS < deadline)) || fail "the broker does not present the certificate; its log says why"
        pause
    done
    echo "the broker's certificate is valid until ${presented##*=}"
}

# Replaces a file with standard input, so that the broker never reads a part of it, or finds one that it may not read.
write_private() {
    local new
    new=$(mktemp "$1.XXXXXX") && cat >"$new" && sync "$new" || return
    [[ $1 != "$KEYS"/* ]] || give_to_broker "$new" || return
    mv "$new" "$1"
}
