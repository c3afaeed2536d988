//! Goes through all of Kafka's security settings, with each prefix, from each source: a setting takes
//! effect as in Kafka, or stops the start.
//!
//! What Kafka does is from `AbstractConfig.valuesWithPrefixOverride`, `ChannelBuilders`,
//! `SaslChannelBuilder`, `JaasContext` and `ConfigurationUtils`.

use std::collections::BTreeMap;

use crate::{BrokerConfig, Sources};

/// The prefixes with which Kafka reads a setting, or what Klamm does instead.
#[derive(Clone, Copy, PartialEq)]
enum Read {
    /// None.
    Broker,
    /// That of the listener, or none.
    Listener,
    /// That of the listener. Without it, only for `SSL` listeners.
    ClientAuth,
    /// That of listener and this mechanism, that of the listener, or none.
    Mechanism(&'static str),
    /// Only that of listener and this mechanism.
    OnlyMechanism(&'static str),
    /// Klamm cannot do what this value asks for.
    Refused,
    /// It decides nothing about who is served.
    Harmless,
}

const BEARER: Read = Read::Mechanism("oauthbearer");
const PLAIN_USER: &str =
    "org.apache.kafka.common.security.plain.PlainLoginModule required user_a=b;";

/// Settings with a value that differs from [`BASE`]. A name that ends with a dot is a prefix.
const SETTINGS: &[(&str, &str, Read)] = &[
    ("allow.everyone.if.no.acl.found", "true", Read::Broker),
    ("alter.config.policy.class.name", "x.Y", Read::Refused),
    ("authorizer.class.name", "", Read::Broker),
    (
        "connection.failed.authentication.delay.ms",
        "7",
        Read::Broker,
    ),
    (
        "connections.max.reauth.ms",
        "7",
        Read::Mechanism("scram-sha-512"),
    ),
    ("create.topic.policy.class.name", "x.Y", Read::Refused),
    ("delegation.token.", "7", Read::Broker),
    ("principal.builder.class", "x.Y", Read::Refused),
    ("sasl.enabled.mechanisms", "PLAIN", Read::Listener),
    ("sasl.jaas.config", PLAIN_USER, Read::OnlyMechanism("plain")),
    ("sasl.oauthbearer.allow.unverified.audience", "true", BEARER),
    ("sasl.oauthbearer.allow.unverified.issuer", "true", BEARER),
    ("sasl.oauthbearer.clock.skew.seconds", "7", BEARER),
    ("sasl.oauthbearer.expected.", "other", BEARER),
    ("sasl.oauthbearer.jwks.endpoint.url", "file:/other", BEARER),
    ("sasl.oauthbearer.jwks.endpoint.", "7", BEARER),
    ("sasl.oauthbearer.jwt.validator.class", "x.Y", Read::Refused),
    ("sasl.oauthbearer.scope.claim.name", "other", BEARER),
    ("sasl.oauthbearer.sub.claim.name", "other", BEARER),
    ("sasl.server.callback.handler.class", "x.Y", Read::Refused),
    ("sasl.server.max.receive.size", "7", Read::Listener),
    ("security.providers", "x.Y", Read::Refused),
    (
        "ssl.cipher.suites",
        "TLS_AES_128_GCM_SHA256",
        Read::Listener,
    ),
    ("ssl.client.auth", "required", Read::ClientAuth),
    ("ssl.enabled.protocols", "TLSv1.3", Read::Listener),
    ("ssl.engine.factory.class", "x.Y", Read::Refused),
    ("ssl.key.password", "other", Read::Listener),
    ("ssl.keystore.certificate.chain", "other", Read::Listener),
    ("ssl.keystore.key", "other", Read::Listener),
    ("ssl.keystore.location", "other", Read::Listener),
    ("ssl.keystore.password", "other", Read::Listener),
    ("ssl.principal.mapping.rules", "RULE:a/b/", Read::Listener),
    ("ssl.trustmanager.algorithm", "SPIFFE", Read::Refused),
    ("ssl.truststore.certificates", "other", Read::Listener),
    ("ssl.truststore.location", "other", Read::Listener),
    ("ssl.truststore.password", "other", Read::Listener),
    ("super.users", "User:other", Read::Broker),
];

/// For Kafka's brokers as clients of each other, for Kerberos, which is refused as a whole, or about the
/// broker's own key.
const HARMLESS: &str = "
    sasl.client. sasl.kerberos. sasl.login. sasl.mechanism. sasl.oauthbearer.assertion.
    sasl.oauthbearer.client.credentials. sasl.oauthbearer.jwt.retriever.class sasl.oauthbearer.scope
    sasl.oauthbearer.token.endpoint.url security.inter.broker.protocol ssl.allow.
    ssl.endpoint.identification.algorithm ssl.keymanager.algorithm ssl.keystore.type ssl.protocol
    ssl.provider ssl.secure.random.implementation ssl.truststore.type";

const BASE: &[(&str, &str)] = &[
    ("listeners", "MY_IN-1://:9093,OTHER://:9094"),
    (
        "listener.security.protocol.map",
        "MY_IN-1:SASL_SSL,OTHER:SASL_SSL",
    ),
    (
        "authorizer.class.name",
        "kafka.security.authorizer.AclAuthorizer",
    ),
    ("delegation.token.secret.key", "base"),
    ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512,OAUTHBEARER"),
    ("sasl.oauthbearer.expected.audience", "base"),
    ("sasl.oauthbearer.expected.issuer", "base"),
    ("sasl.oauthbearer.jwks.endpoint.url", "file:/base"),
    ("ssl.keystore.location", "base"),
    ("ssl.truststore.location", "base"),
];
const OWN: &str = "listener.name.my_in-1.";

type Pairs = BTreeMap<String, String>;

fn pairs(pairs: &[(&str, &str)]) -> Pairs {
    pairs
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect()
}

/// The settings among which this one makes a difference.
fn base(setting: &str) -> Pairs {
    let mut base = pairs(BASE);
    let more: &[_] = match setting {
        "ssl.keystore.key" | "ssl.keystore.certificate.chain" => &[
            ("ssl.keystore.location", ""),
            ("ssl.keystore.key", "base"),
            ("ssl.keystore.certificate.chain", "base"),
        ],
        "ssl.truststore.certificates" => &[("ssl.truststore.location", "")],
        "ssl.trustmanager.algorithm" => &[("listener.name.my_in-1.ssl.client.auth", "required")],
        "sasl.oauthbearer.allow.unverified.audience" => {
            &[("sasl.oauthbearer.expected.audience", "")]
        }
        "sasl.oauthbearer.allow.unverified.issuer" => &[("sasl.oauthbearer.expected.issuer", "")],
        _ => &[],
    };
    base.extend(pairs(more));
    base
}

/// Loads the settings with one more.
fn load(mut base: Pairs, name: &str, value: &str) -> Result<BrokerConfig, String> {
    base.insert(name.to_owned(), value.to_owned());
    let sources = Sources {
        set: base.into_iter().collect(),
        ..Sources::default()
    };
    BrokerConfig::load(&sources).map_err(|error| error.to_string())
}

/// What differs between two configurations.
fn difference(before: &BrokerConfig, after: &BrokerConfig) -> &'static str {
    let of_broker = |config: &BrokerConfig| {
        let delay = config.network.failed_authentication_delay;
        (config.authorizer.clone(), config.tokens.clone(), delay)
    };
    let differs = |at: usize| before.listeners[at].security != after.listeners[at].security;
    match (
        of_broker(before) != of_broker(after),
        differs(0),
        differs(1),
    ) {
        (false, false, false) => "nothing",
        (true, false, false) => "broker",
        (false, true, false) => "one listener",
        (false, true, true) => "both listeners",
        _ => "something else",
    }
}

fn row(setting: &str) -> (&'static str, Read) {
    let fits = |name: &str| name == setting || (name.ends_with('.') && setting.starts_with(name));
    match SETTINGS.iter().find(|(name, ..)| fits(name)) {
        Some((_, value, read)) => (value, *read),
        None if HARMLESS.split_whitespace().any(fits) => ("SSL", Read::Harmless),
        None => panic!("decide what {setting} does"),
    }
}

fn security_settings() -> Vec<&'static str> {
    let parts = [
        "ssl.",
        "sasl.",
        "security.",
        "delegation.",
        "principal.",
        "authorizer.",
    ];
    let words = ["authentication", "reauth", "policy.class"];
    let all = include_str!("kafka-4.4-settings.txt").lines();
    let found = all.filter(|name| {
        parts.iter().any(|part| name.starts_with(part))
            || words.iter().any(|word| name.contains(word))
    });
    // These two belong to the authorizer's class.
    found
        .chain(["super.users", "allow.everyone.if.no.acl.found"])
        .collect()
}

/// The outcomes that are right for a setting with a prefix.
fn expected(read: Read, prefix: &str) -> &'static [&'static str] {
    let mechanism = prefix
        .strip_prefix(OWN)
        .map(|rest| rest.trim_end_matches('.'));
    match (read, prefix, mechanism) {
        (Read::Harmless, ..) => &["nothing", "stops"],
        (Read::Broker, "", _) => &["broker"],
        (Read::Listener | Read::Mechanism(_), "", _) => &["both listeners"],
        (Read::ClientAuth | Read::OnlyMechanism(_), "", _) | (Read::OnlyMechanism(_), OWN, _) => {
            &["nothing"]
        }
        (Read::Listener | Read::ClientAuth | Read::Mechanism(_), OWN, _) => &["one listener"],
        (Read::Mechanism(own) | Read::OnlyMechanism(own), _, Some(given)) if own == given => {
            &["one listener"]
        }
        // Kafka reads these for each mechanism, but only PLAIN has users.
        (Read::Mechanism("scram-sha-512"), _, Some("plain" | "oauthbearer")) => &["one listener"],
        (Read::OnlyMechanism(_), _, Some("scram-sha-512" | "oauthbearer")) => &["nothing"],
        _ => &["stops"],
    }
}

fn prefixes() -> Vec<String> {
    let of_mechanisms = ["plain.", "scram-sha-512.", "oauthbearer.", "misspelt."]
        .map(|name| format!("{OWN}{name}"));
    let others = ["", OWN, "listener.name.unknown.", "plain."].map(str::to_owned);
    [others, of_mechanisms].concat()
}

#[test]
fn each_security_setting_takes_effect_as_in_kafka_or_stops_the_start() {
    let settings = security_settings();
    assert!(settings.len() > 80);
    let mut wrong = Vec::new();
    for setting in settings {
        let (value, read) = row(setting);
        let mut base = base(setting);
        // Without these, the listeners do not start, so the test takes the permission away.
        let is_waiver = setting.contains("allow.unverified");
        base.extend(is_waiver.then(|| (setting.to_owned(), "true".to_owned())));
        let value = if is_waiver { "false" } else { value };
        let before = load(base.clone(), "num.partitions", "1").expect(setting);
        for prefix in prefixes() {
            let name = format!("{prefix}{setting}");
            let allowed = if is_waiver {
                &["stops"]
            } else {
                expected(read, &prefix)
            };
            let loaded = load(base.clone(), &name, value);
            let found = loaded
                .as_ref()
                .map_or("stops", |after| difference(&before, after));
            let is_silent = loaded.is_ok_and(|after| after.why_without_effect(&name).is_none());
            let is_read = name.ends_with("sasl.jaas.config") && prefix.len() > OWN.len();
            if !allowed.contains(&found) || (found == "nothing" && is_silent && !is_read) {
                wrong.push(format!("{name}: {found}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn each_of_these_names_can_be_a_variable_in_either_spelling() {
    let gather = |environment: Vec<_>, set: Vec<_>| {
        let sources = Sources {
            file: None,
            environment,
            set: set.into_iter().chain(pairs(&BASE[..1])).collect(),
        };
        sources.gather().ok().map(|gathered| gathered.given)
    };
    for setting in security_settings() {
        for name in ["", OWN, "listener.name.my_in-1.scram-sha-512."]
            .map(|prefix| format!("{prefix}{setting}"))
        {
            let expected = gather(Vec::new(), vec![(name.clone(), String::new())]);
            for [underscore, hyphen] in [["__", "___"], ["___", "__"]] {
                let variable = name
                    .replace('_', underscore)
                    .replace('-', hyphen)
                    .replace('.', "_");
                let variable = format!("KLAMM_{}", variable.to_uppercase());
                let found = gather(vec![(variable.clone(), String::new())], Vec::new());
                assert_eq!(found, expected, "{variable}");
            }
        }
    }
}

#[test]
fn the_longest_prefix_wins() {
    const AUDIENCE: &str = "sasl.oauthbearer.expected.audience";
    let mut base = pairs(BASE);
    base.insert(format!("{OWN}{AUDIENCE}"), "listener".to_owned());
    let config = load(base, &format!("{OWN}oauthbearer.{AUDIENCE}"), "mechanism").expect("valid");
    let sasl_of = |at: usize| format!("{:?}", config.listeners[at].security.sasl);
    assert!(
        sasl_of(0).contains(r#"audience: OneOf(["mechanism"])"#),
        "{}",
        sasl_of(0)
    );
    assert!(
        sasl_of(1).contains(r#"audience: OneOf(["base"])"#),
        "{}",
        sasl_of(1)
    );
}

#[test]
fn other_settings_that_would_be_dropped_stop_the_start() {
    let check = |more: &[(&str, &str)], name: &str, value: &str, expected: Option<&str>| {
        let mut base = pairs(BASE);
        base.extend(pairs(more));
        match (load(base, name, value), expected) {
            (Ok(_), None) => {}
            (Err(error), Some(expected)) if error.contains(expected) => {}
            (result, _) => panic!("{name}: {:?}", result.err()),
        }
    };
    let own = |name: &str| format!("{OWN}{name}");
    let plaintext = [(
        "listener.security.protocol.map",
        "MY_IN-1:PLAINTEXT,OTHER:PLAINTEXT",
    )];
    check(
        &plaintext,
        "principal.builder.class",
        "x.Y",
        Some("Java classes"),
    );
    check(
        &plaintext,
        &own("ssl.client.auth"),
        "required",
        Some("has no TLS"),
    );
    check(&plaintext, &own("ssl.client.auth"), "none", None);
    check(
        &[],
        "listener.name.OTHER.ssl.client.auth",
        "required",
        Some("lower case"),
    );
    check(
        &[],
        "listener.name.admin.sasl.enabled.mechanisms",
        "PLAIN",
        Some("only TLS"),
    );
    check(
        &[],
        "sasl.oauthbearer.jti.validation.enabled",
        "true",
        Some("no such setting"),
    );
    check(
        &[],
        &own("scram-sha-512.sasl.jaas.config"),
        "x.Y required;",
        Some("Java classes"),
    );
    let scope = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
                 unsecuredValidatorRequiredScope=admin;";
    check(
        &[],
        &own("oauthbearer.sasl.jaas.config"),
        scope,
        Some("unsigned tokens"),
    );

    let handler = "org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler";
    check(
        &[],
        &own("plain.sasl.server.callback.handler.class"),
        handler,
        None,
    );
    let validator = "org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator";
    check(&[], "sasl.oauthbearer.jwt.validator.class", validator, None);
    check(&[], &own("gssapi.sasl.jaas.config"), "x.Y required;", None);
    let controller = [("controller.listener.names", "CONTROLLER")];
    check(
        &controller,
        "listener.name.controller.ssl.client.auth",
        "required",
        None,
    );
}

#[test]
fn names_in_variables_are_those_that_exist() {
    let load = |listeners: &str| {
        let class = "org.apache.kafka.common.config.provider.EnvVarConfigProvider";
        let environment = pairs(&[
            ("KLAMM_CONFIG_PROVIDERS", "my-env"),
            ("KLAMM_CONFIG_PROVIDERS_MY__ENV_CLASS", class),
            ("KLAMM_LISTENERS", "${my-env:LISTENERS}"),
            ("KLAMM_LISTENER_NAME_A__B_SSL_KEYSTORE_LOCATION", "own"),
            ("KLAMM_LISTENER_SECURITY_PROTOCOL_MAP", "A_B:SSL,A-B:SSL"),
            ("LISTENERS", listeners),
        ]);
        let sources = Sources {
            environment: environment.into_iter().collect(),
            ..Sources::default()
        };
        BrokerConfig::load(&sources)
            .map(drop)
            .map_err(|error| error.to_string())
    };
    assert_eq!(load("A_B://:1"), Ok(()));
    assert_eq!(load("A-B://:1"), Ok(()));
    let error = load("A-B://:1,A_B://:2").expect_err("both fit");
    assert!(error.contains("may mean a_b or a-b"), "{error}");
}
