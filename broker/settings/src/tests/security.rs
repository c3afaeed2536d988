//! Tests of the security settings of listeners.

use klamm_identity::sasl::Mechanism;
use klamm_identity::stores::{KeySource, TrustSource};
use klamm_identity::tls::ClientAuth;

use super::load;
use crate::SecurityConfig;

fn security(listener: &str, pairs: &[(&str, &str)]) -> Result<SecurityConfig, String> {
    let listeners = [("listeners", listener)];
    let map = [(
        "listener.security.protocol.map",
        "EXTERNAL:SASL_SSL,SSL:SSL,SASL_SSL:SASL_SSL",
    )];
    let config = load(&[&listeners[..], &map, pairs].concat())?;
    Ok(config.listeners[0].security.clone())
}

const KEYSTORE: (&str, &str) = ("ssl.keystore.location", "/common.p12");

#[test]
fn a_setting_with_the_prefix_of_a_listener_overrides_the_common_one() {
    let keystore = |pairs: &[(&str, &str)]| {
        let tls = security("SSL://:9093", pairs)
            .expect("valid")
            .tls
            .expect("it has TLS");
        match tls.keystore {
            KeySource::File(path, password) => (
                path.display().to_string(),
                password.map(|secret| secret.expose().to_owned()),
            ),
            other => panic!("it is one file: {other:?}"),
        }
    };
    assert_eq!(keystore(&[KEYSTORE]), ("/common.p12".to_owned(), None));
    let own = [
        KEYSTORE,
        ("ssl.keystore.password", "common"),
        ("listener.name.ssl.ssl.keystore.location", "/own.p12"),
    ];
    assert_eq!(
        keystore(&own),
        ("/own.p12".to_owned(), Some("common".to_owned()))
    );
}

#[test]
fn client_certificates_for_logins_need_the_prefix() {
    let client_auth = |listener, pairs: &[(&str, &str)]| {
        let common = [
            KEYSTORE,
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("ssl.client.auth", "required"),
        ];
        let security = security(listener, &[&common[..], pairs].concat()).expect("valid");
        security.tls.expect("it has TLS").client_auth
    };
    assert_eq!(client_auth("SSL://:9093", &[]), ClientAuth::Required);
    assert_eq!(client_auth("EXTERNAL://:9093", &[]), ClientAuth::None);
    let own = ("listener.name.external.ssl.client.auth", "requested");
    assert_eq!(
        client_auth("EXTERNAL://:9093", &[own]),
        ClientAuth::Requested
    );
}

#[test]
fn keystores_that_no_listener_needs_are_not_resolved() {
    let security = security(
        "PLAINTEXT://:9092",
        &[KEYSTORE, ("sasl.enabled.mechanisms", "GSSAPI")],
    );
    assert!(security.is_err(), "the map of this test has no PLAINTEXT");
    let config = load(&[KEYSTORE, ("ssl.engine.factory.class", "x.Y")]).expect("it has no effect");
    assert_eq!(config.listeners[0].security, SecurityConfig::default());
}

#[test]
fn a_key_may_have_a_file_of_its_own() {
    let keystore = |pairs: &[(&str, &str)]| {
        let security = security("SSL://:9093", pairs).map_err(|error| error.to_string())?;
        Ok::<_, String>(security.tls.expect("it has TLS").keystore)
    };
    let chain = ("ssl.keystore.location", "/tls.crt");
    let key = ("klamm.ssl.key.location", "/tls.key");
    let pair = KeySource::Pair {
        key: key.1.into(),
        chain: chain.1.into(),
    };
    assert_eq!(keystore(&[chain, key]), Ok(pair.clone()));
    let own_key = ("listener.name.ssl.klamm.ssl.key.location", key.1);
    assert_eq!(keystore(&[chain, own_key]), Ok(pair));
    let refused = |pairs: &[(&str, &str)], expected: &str| {
        let error = keystore(pairs).expect_err("it is refused");
        assert!(error.contains(expected), "{error}");
    };
    refused(&[key], "needs a private key and a certificate");
    refused(&[chain, key, ("ssl.keystore.password", "p")], "keep one");
    let inline = [
        key,
        ("ssl.keystore.key", "KEY"),
        ("ssl.keystore.certificate.chain", "CHAIN"),
    ];
    refused(&inline, "keep one");
}

#[test]
fn keys_and_certificates_may_be_in_the_settings() {
    let inline = [
        ("ssl.keystore.key", "KEY"),
        ("ssl.keystore.certificate.chain", "CHAIN"),
        ("ssl.truststore.certificates", "TRUSTED"),
    ];
    let tls = security("SSL://:9093", &inline)
        .expect("valid")
        .tls
        .expect("it has TLS");
    let KeySource::Inline(key, chain) = tls.keystore else {
        panic!("it is in the settings");
    };
    assert_eq!((key.expose(), chain.expose()), ("KEY", "CHAIN"));
    let Some(TrustSource::Inline(trusted)) = tls.truststore else {
        panic!("it is in the settings");
    };
    assert_eq!(trusted.expose(), "TRUSTED");
}

#[test]
fn logins_are_resolved_with_their_users() {
    let pairs = [
        ("sasl.enabled.mechanisms", "SCRAM-SHA-512,PLAIN"),
        (
            "listener.name.sasl_plaintext.plain.sasl.jaas.config",
            "org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"secret\";",
        ),
        ("connections.max.reauth.ms", "6000"),
        (
            "listener.name.sasl_plaintext.connections.max.reauth.ms",
            "5000",
        ),
        (
            "listener.name.sasl_plaintext.plain.connections.max.reauth.ms",
            "7000",
        ),
    ];
    let config = load(&[&[("listeners", "SASL_PLAINTEXT://:9092")][..], &pairs].concat());
    let sasl = config.expect("valid").listeners[0]
        .security
        .sasl
        .clone()
        .expect("it has logins");
    assert_eq!(sasl.mechanisms, [Mechanism::ScramSha512, Mechanism::Plain]);
    assert_eq!(format!("{:?}", sasl.plain_users), r#"{"alice"}"#);
    let lasts = |mechanism| sasl.login_lasts(mechanism).map(|time| time.as_millis());
    assert_eq!(lasts(Mechanism::ScramSha512), Some(5_000));
    assert_eq!(lasts(Mechanism::Plain), Some(7_000));
}

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "the broker reads the file as it is"
)]
fn users_may_be_in_a_jaas_file() {
    let directory = tempfile::tempdir().expect("the directory is writable");
    let users = |text: &str| {
        let path = directory.path().join("jaas.conf");
        std::fs::write(&path, text).expect("the directory is writable");
        let path = path.display().to_string();
        let pairs = [
            KEYSTORE,
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("klamm.jaas.path", &path),
        ];
        let security = security("EXTERNAL://:9093", &pairs)?;
        Ok::<_, String>(format!(
            "{:?}",
            security.sasl.expect("it has logins").plain_users
        ))
    };
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let common = format!("KafkaServer {{ {module} user_alice=\"a\"; }};");
    assert_eq!(users(&common), Ok(r#"{"alice"}"#.to_owned()));
    let own = format!("{common} external.KafkaServer {{ {module} user_bob=\"b\"; }};");
    assert_eq!(users(&own), Ok(r#"{"bob"}"#.to_owned()));
    let error = users("KafkaClient { };").expect_err("it is for clients");
    assert!(error.contains("no section KafkaServer"), "{error}");
}

#[test]
fn the_first_users_are_in_a_file_or_in_the_setting_itself() {
    let users = |value| {
        let config = load(&[("klamm.initial.users", value)]).expect("valid");
        config.identity.initial_users.expect("it is given")
    };
    let inline = users("alice=SCRAM-SHA-512=[password=planted]");
    assert!(!format!("{inline:?}").contains("planted"));
    let inline = inline.read().expect("valid");
    assert_eq!(inline[0].name, "alice");
    let lines = users("# first\ralice=SCRAM-SHA-512=[password=a]\r").read();
    assert_eq!(lines.expect("valid")[0].name, "alice");
    for empty in ["/dev/null", "# alice=SCRAM-SHA-512=[password=a]"] {
        let error = users(empty).read().expect_err(empty).to_string();
        assert!(error.contains("contains no user"), "{error}");
    }
    let malformed = users("alice:planted").read().expect_err("there is no file");
    assert!(!malformed.to_string().contains("planted"), "{malformed}");
    let missing = users("/none/users").read().expect_err("there is no file");
    let missing = missing.to_string();
    assert!(
        missing.ends_with("klamm.initial.users=/none/users"),
        "{missing}"
    );
}

#[test]
fn secrets_are_never_printed() {
    let pairs = [
        KEYSTORE,
        ("ssl.keystore.password", "planted-1"),
        ("ssl.key.password", "planted-2"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        (
            "listener.name.external.plain.sasl.jaas.config",
            "org.apache.kafka.common.security.plain.PlainLoginModule required user_a=\"planted-3\";",
        ),
    ];
    let security = security("EXTERNAL://:9093", &pairs).expect("valid");
    assert!(!format!("{security:?}").contains("planted"));
}

#[test]
fn settings_that_restrict_access_are_never_ignored() {
    let check = |listener, pairs: &[(&str, &str)], expected: &str| {
        let error = security(listener, pairs).expect_err(expected);
        assert!(error.contains(expected), "{error}");
    };
    let ssl = "SSL://:9093";
    check(ssl, &[], "needs a private key");
    check(
        ssl,
        &[("ssl.keystore.key", "K")],
        "the key needs its certificate",
    );
    check(
        ssl,
        &[KEYSTORE, ("ssl.keystore.key", "K")],
        "keep one of both",
    );
    check(
        ssl,
        &[KEYSTORE, ("ssl.client.auth", "maybe")],
        "must be one of",
    );
    check(
        ssl,
        &[KEYSTORE, ("ssl.engine.factory.class", "x.Y")],
        "cannot load Java classes",
    );
    check(
        ssl,
        &[KEYSTORE, ("principal.builder.class", "x.Y")],
        "cannot load Java classes",
    );
    check(
        ssl,
        &[KEYSTORE, ("ssl.principal.mapping.rules", "RULE:a")],
        "mapping rule is invalid",
    );
    let misspelt = ("listener.name.ssl.ssl.client.aut", "required");
    check(ssl, &[KEYSTORE, misspelt], "did you mean");
    let sasl = "EXTERNAL://:9093";
    check(sasl, &[KEYSTORE], "GSSAPI (Kerberos) is not supported");
    let mechanisms = |names| [KEYSTORE, ("sasl.enabled.mechanisms", names)];
    check(sasl, &mechanisms("AWS_MSK_IAM"), "GetWebIdentityToken");
    check(
        sasl,
        &mechanisms("OAUTHBEARER"),
        "needs the keys of the identity provider",
    );
    let keys = (
        "sasl.oauthbearer.jwks.endpoint.url",
        "https://login.example/keys",
    );
    let bearer = |more: &[(&'static str, &'static str)]| {
        [&mechanisms("OAUTHBEARER")[..], &[keys], more].concat()
    };
    check(
        sasl,
        &bearer(&[]),
        "sasl.oauthbearer.allow.unverified.issuer=true",
    );
    let issuer = ("sasl.oauthbearer.expected.issuer", "https://login.example");
    check(
        sasl,
        &bearer(&[issuer]),
        "sasl.oauthbearer.allow.unverified.audience=true",
    );
    let audience = ("sasl.oauthbearer.expected.audience", "kafka");
    assert!(security(sasl, &bearer(&[issuer, audience])).is_ok());
}

#[test]
fn the_admin_port_has_tls_only_with_settings_of_its_own() {
    let tls = |pairs: &[(&str, &str)]| {
        let admin = load(pairs)?.admin;
        Ok::<_, String>(admin.expect("it is open by default").tls)
    };
    let requested = ("listener.name.admin.ssl.client.auth", "requested");
    let required = ("ssl.client.auth", "required");
    assert_eq!(tls(&[KEYSTORE, required]), Ok(None));
    let client_auth =
        |pairs: &[(&str, &str)]| tls(pairs).map(|tls| tls.expect("it has TLS").client_auth);
    assert_eq!(
        client_auth(&[KEYSTORE, requested]),
        Ok(ClientAuth::Requested)
    );
    let own = ("listener.name.admin.ssl.keystore.location", "/own.p12");
    assert_eq!(client_auth(&[own, required]), Ok(ClientAuth::None));
    let error = tls(&[requested]).expect_err("there is no key");
    assert!(error.contains("needs a private key"), "{error}");
    // A listener for clients keeps its name.
    let listener = [
        ("listeners", "ADMIN://:9093"),
        ("listener.security.protocol.map", "ADMIN:PLAINTEXT"),
    ];
    assert_eq!(tls(&[&listener[..], &[own]].concat()), Ok(None));
}
