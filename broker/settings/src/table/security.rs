//! Settings for TLS, logins and permissions. [`crate::scope`] says which can be given for one listener:
//! `listener.name.<listener>.ssl.keystore.location`.

use klamm_metadata::setting::{Kind, Setting, Unit, ValidValues, setting};

use super::{boolean, int, long, string, unset};

const JAVA_TLS: &str = "Klamm does not use Java's TLS implementation";
const OF_CLIENTS: &str = "this is a Kafka client setting, and brokers use their own protocol to talk to each other (klamm.peer.listener)";

/// A setting that has no effect on a broker of Klamm.
const fn ignored(name: &'static str, reason: &'static str) -> Setting {
    unset(name, Kind::String)
        .internal()
        .ignored(reason)
        .says(reason)
}

pub(super) const ROWS: &[Setting] = &[
    unset("ssl.keystore.location", Kind::String)
        .at_once_for_listener()
        .says("File with the broker's private key and certificate chain. The broker detects the format (PKCS#12, JKS or PEM) and ignores `ssl.keystore.type`. If the file changes, new connections use the new contents within 5 s."),
    unset("klamm.ssl.key.location", Kind::String)
        .at_once_for_listener()
        .says("PEM file with the private key. Set this if `ssl.keystore.location` contains only certificates, as is usual with ACME clients and Kubernetes. If the file changes, the broker reloads it within 5 s."),
    unset("ssl.keystore.password", Kind::Password)
        .at_once_for_listener()
        .says("Password of the keystore file. Not needed for PEM files."),
    unset("ssl.key.password", Kind::Password)
        .at_once_for_listener()
        .says("Password of the private key. Needed if the key and the keystore have different passwords, or if a PEM key is encrypted."),
    unset("ssl.keystore.key", Kind::Password)
        .at_once_for_listener()
        .says("Private key as PEM text, instead of a keystore file."),
    unset("ssl.keystore.certificate.chain", Kind::Password)
        .at_once_for_listener()
        .says("Certificate chain as PEM text. Use this together with `ssl.keystore.key`."),
    unset("ssl.truststore.location", Kind::String)
        .at_once_for_listener()
        .says("File with the CA certificates for verifying clients. Required if `ssl.client.auth` asks for client certificates."),
    unset("ssl.truststore.password", Kind::Password)
        .at_once_for_listener()
        .says("Password of the truststore file."),
    unset("ssl.truststore.certificates", Kind::Password)
        .at_once_for_listener()
        .says("CA certificates for verifying clients, as PEM text. This is an alternative to a truststore file."),
    string("ssl.keystore.type", "JKS")
        .ignored("the format is detected from the file's contents")
        .says("Format of the keystore."),
    string("ssl.truststore.type", "JKS")
        .ignored("the format is detected from the file's contents")
        .says("Format of the truststore."),
    string("ssl.client.auth", "none")
        .valid(ValidValues::OneOf(&["required", "requested", "none"]))
        .says("Whether clients of `SSL` listeners authenticate with a certificate. To apply this setting to a `SASL_SSL` listener, add the listener prefix."),
    string("ssl.principal.mapping.rules", "DEFAULT")
        .says("Rules that turn the subject of a client's certificate into its user name, as in Kafka: `RULE:pattern/replacement/[LU]` or `DEFAULT`, separated by commas."),
    setting("ssl.enabled.protocols", Kind::List, Some("TLSv1.2,TLSv1.3"))
        .says("Allowed TLS versions. Versions before `TLSv1.2` are not supported."),
    setting("ssl.cipher.suites", Kind::List, Some(""))
        .says("Allowed cipher suites, by their Java names. An empty list allows all supported suites: AES-GCM and ChaCha20 with ECDHE."),
    string("klamm.ssl.crl.location", "")
        .says("PEM file with revocation lists for client certificates. If the file changes, the broker reloads it within 5 s."),
    boolean("klamm.tls.v1.certificates", "true")
        .says("Whether clients may use X.509 v1 certificates. `openssl x509 -req` creates such certificates if you give it no extension file."),
    int("klamm.handshake.timeout.ms", "10000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How long a TLS handshake may take."),
    setting("sasl.enabled.mechanisms", Kind::List, Some("GSSAPI"))
        .says("Login mechanisms for `SASL_PLAINTEXT` and `SASL_SSL` listeners. Choose from `SCRAM-SHA-512`, `SCRAM-SHA-256`, `PLAIN` and `OAUTHBEARER`. If you have a SASL listener, you must change the default, because Klamm does not support GSSAPI (Kerberos)."),
    unset("sasl.jaas.config", Kind::Password)
        .at_once_for_listener()
        .says("Defines users for the PLAIN mechanism. Prefix the setting with the listener and the mechanism, for example `listener.name.external.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"secret\";`. Users created with `klamm user set` can also log in with PLAIN."),
    unset("klamm.initial.users", Kind::Password)
        .says("File with the first users of a new cluster, so that an administrator can log in. Each line has the form `alice=SCRAM-SHA-512=[password=...]`. Instead of a file name, you can put the user definitions directly in the value. The setting is read only once, by the broker that creates the cluster."),
    string("klamm.jaas.path", "")
        .says("Path of a JAAS file with sections such as `KafkaServer { … };`. This setting replaces the Java property `java.security.auth.login.config`."),
    string("sasl.oauthbearer.jwks.endpoint.url", "")
        .says("URL of the identity provider's public keys, for OAUTHBEARER. The scheme can be `https:`, `http:` or `file:`. To configure TLS for this URL, add `ssl.truststore.*` and `ssl.keystore.*` options to the `OAuthBearerLoginModule` entry in `listener.name.NAME.oauthbearer.sasl.jaas.config`."),
    long("sasl.oauthbearer.jwks.endpoint.refresh.ms", "3600000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How often the broker refreshes the identity provider's keys. A token signed with an unknown key also triggers a refresh, at most once every 10 s."),
    long("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", "100")
        .unit(Unit::Millis)
        .says("Initial delay before the broker retries a failed download of the identity provider's keys. The delay doubles with each attempt."),
    long("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", "10000")
        .unit(Unit::Millis)
        .says("How long the broker keeps retrying a failed download of the identity provider's keys."),
    unset("sasl.oauthbearer.jwt.validator.class", Kind::Class)
        .internal()
        .says("Class that validates tokens. Only Kafka's `DefaultJwtValidator` and `BrokerJwtValidator` are accepted. Any other class prevents OAUTHBEARER listeners from starting."),
    string("sasl.oauthbearer.expected.issuer", "")
        .says("The issuer (`iss`) that a token must have."),
    setting("sasl.oauthbearer.expected.audience", Kind::List, Some(""))
        .says("The accepted audiences. A token's `aud` claim must contain at least one of these values."),
    boolean("sasl.oauthbearer.allow.unverified.issuer", "false")
        .says("Whether to skip the issuer check when `sasl.oauthbearer.expected.issuer` is empty. Tokens must still be signed with a known key."),
    boolean("sasl.oauthbearer.allow.unverified.audience", "false")
        .says("Whether to skip the audience check when `sasl.oauthbearer.expected.audience` is empty."),
    int("sasl.oauthbearer.clock.skew.seconds", "30")
        .unit(Unit::Seconds)
        .valid(ValidValues::AtLeast(0))
        .says("Maximum allowed difference between the identity provider's clock and the broker's clock."),
    string("sasl.oauthbearer.sub.claim.name", "sub")
        .says("The claim that contains the user's name."),
    string("sasl.oauthbearer.scope.claim.name", "scope")
        .says("The claim that contains the scopes."),
    int("sasl.server.max.receive.size", "524288")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1))
        .says("Maximum size of a request from a client that has not logged in yet."),
    long("connections.max.reauth.ms", "0")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .says("Time after which a client must re-authenticate to keep its connection (KIP-368). 0 means never."),
    int("connection.failed.authentication.delay.ms", "100")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .says("How long the broker delays its response to a failed login."),
    unset("delegation.token.secret.key", Kind::Password)
        .says("Secret used to derive the passwords of delegation tokens. All brokers need the same value. If no secret is set, delegation tokens are disabled."),
    unset("delegation.token.master.key", Kind::Password)
        .says("The old name of `delegation.token.secret.key`."),
    long("delegation.token.max.lifetime.ms", "604800000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("Maximum lifetime of a delegation token, including all renewals."),
    long("delegation.token.expiry.time.ms", "86400000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How long a delegation token is valid before it has to be renewed."),
    long("delegation.token.expiry.check.interval.ms", "3600000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How often expired delegation tokens are removed."),
    string("authorizer.class.name", "")
        .says("Set this to `org.apache.kafka.metadata.authorizer.StandardAuthorizer` to enable ACLs. If the value is empty, all operations are allowed."),
    string("super.users", "")
        .says("Users who may do everything, separated by semicolons: `User:alice;User:bob`."),
    boolean("allow.everyone.if.no.acl.found", "false")
        .says("Whether everyone may access a resource that has no ACLs."),
    string("klamm.authorizer.mode", "enforce")
        .valid(ValidValues::OneOf(&["enforce", "report"]))
        .at_once()
        .says("Whether ACLs are enforced. With `report`, the broker logs ACL violations but allows the operations, so that you can test new ACLs."),
    string("klamm.audit.log", "")
        .says("File for the audit log, with one JSON object per line. The audit log records denied operations, failed logins, and changes to settings, users and ACLs. If the value is empty, the entries go to the broker's normal log, under the logger `klamm_audit`."),
    unset("sasl.server.callback.handler.class", Kind::Class)
        .says("Class that checks logins. Only Kafka's built-in class for each mechanism is accepted. Any other class prevents the listener from starting."),
    unset("principal.builder.class", Kind::Class)
        .at_once()
        .says("Class that determines a client's principal. Only Kafka's `DefaultKafkaPrincipalBuilder` is accepted. Any other class prevents the listener from starting."),
    unset("ssl.engine.factory.class", Kind::Class)
        .says("Class that creates TLS connections. Only Kafka's `DefaultSslEngineFactory` is accepted. Any other class prevents TLS listeners from starting."),
    string("ssl.protocol", "TLSv1.3").ignored(JAVA_TLS).says("Protocol of Java's `SSLContext`."),
    ignored("ssl.provider", JAVA_TLS),
    ignored("ssl.keymanager.algorithm", JAVA_TLS),
    unset("ssl.trustmanager.algorithm", Kind::String)
        .internal()
        .says("Java's algorithm for verifying certificates. Only `PKIX` and `SunX509` are accepted. With any other value, listeners that ask for client certificates do not start."),
    ignored("ssl.secure.random.implementation", JAVA_TLS),
    unset("security.providers", Kind::String)
        .internal()
        .says("Java classes that replace parts of TLS or SASL. Such classes are not supported, and prevent TLS and SASL listeners from starting."),
    ignored("ssl.endpoint.identification.algorithm", OF_CLIENTS),
    ignored("ssl.allow.dn.changes", "a new certificate may have any name"),
    ignored("ssl.allow.san.changes", "a new certificate may have any name"),
    ignored("sasl.client.*", OF_CLIENTS),
    ignored("sasl.oauthbearer.*", OF_CLIENTS),
    ignored("sasl.login.*", OF_CLIENTS),
    ignored("sasl.mechanism.*", OF_CLIENTS),
    ignored("sasl.kerberos.*", "Kerberos is not supported"),
    ignored("password.encoder.*", "Klamm does not use Kafka's password encoder"),
];
