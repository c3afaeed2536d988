//! Tests with Kafka's classes under other names, as Strimzi and Confluent use them.

use klamm_identity::providers::resolve;

use crate::{BrokerConfig, Sources, read_store};

const FILE: (&str, &str) = (
    "config.providers.secrets.class",
    "org.apache.kafka.common.config.provider.FileConfigProvider",
);
const DIRECTORY: (&str, &str) = (
    "config.providers.dir.class",
    "org.apache.kafka.common.config.provider.DirectoryConfigProvider",
);
const ENVIRONMENT: (&str, &str) = (
    "config.providers.strimzienv.class",
    "org.apache.kafka.common.config.provider.EnvVarConfigProvider",
);

/// A directory with the files `secrets.properties` and `password`.
#[expect(clippy::disallowed_methods, reason = "the broker reads real files")]
fn directory() -> tempfile::TempDir {
    let directory = tempfile::tempdir().expect("the directory is writable");
    let write = |name: &str, text: &str| {
        let written = std::fs::write(directory.path().join(name), text);
        written.expect("the directory is writable");
    };
    write(
        "secrets.properties",
        "a=planted-1\nb = x:${c:d}\na=planted-2\n",
    );
    write("password", "planted-3\n");
    directory
}

/// Resolves `value` with these settings. `DIR` stands for the directory with the files.
fn resolve_one(settings: &[(&str, &str)], value: &str) -> Result<String, String> {
    let directory = directory();
    let path = directory.path().display().to_string();
    let pairs = [settings, &[("broker.rack", value)]].concat();
    let pairs = pairs.into_iter();
    let pairs = pairs.map(|(key, value)| (key.to_owned(), value.replace("DIR", &path)));
    let environment = [("RACK", "planted-4"), ("OTHER", "planted-5")];
    let environment = environment.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let resolved = resolve(&pairs.collect(), &environment, read_store);
    let resolved = resolved.map_err(|error| error.to_string().replace(&path, "DIR"));
    Ok(resolved?["broker.rack"].clone())
}

#[test]
fn references_are_replaced_by_values_from_files_and_the_environment() {
    let names = ("config.providers", "secrets, dir,strimzienv");
    let check = |value: &str, expected: &str| {
        let resolved = resolve_one(&[names, FILE, DIRECTORY, ENVIRONMENT], value);
        assert_eq!(resolved.as_deref(), Ok(expected), "{value}");
    };
    check("plain", "plain");
    check("${secrets:DIR/secrets.properties:a}", "planted-2");
    check("${strimzienv:RACK}", "planted-4");
    check("${dir:DIR:password}", "planted-3\n");
    check(
        "<${strimzienv:RACK}|${strimzienv:OTHER}>",
        "<planted-4|planted-5>",
    );
    // Values are not resolved again.
    check("${secrets:DIR/secrets.properties:b}", "x:${c:d}");
    // Not references.
    check("$1 ${} ${RACK} ${open:", "$1 ${} ${RACK} ${open:");
}

#[test]
fn without_providers_values_are_literal() {
    let value = "${file:DIR/secrets.properties:a}";
    let resolved = resolve_one(&[], value).expect("it is text");
    assert!(resolved.starts_with("${file:/"), "{resolved}");
}

#[test]
fn what_cannot_be_resolved_is_an_error_without_values() {
    let names = ("config.providers", "secrets,dir,strimzienv");
    let check = |more: &[(&str, &str)], value: &str, expected: &str| {
        let settings = [&[names, FILE, DIRECTORY, ENVIRONMENT], more].concat();
        let error = resolve_one(&settings, value).expect_err(value);
        assert!(error.contains(expected), "{value}: {error}");
        assert!(!error.contains("planted"), "{error}");
    };
    check(
        &[],
        "${secrets:DIR/secrets.properties:c}",
        "the file does not contain the key setting=broker.rack file=DIR/secrets.properties key=c",
    );
    check(
        &[],
        "${secrets:DIR/none:a}",
        "setting=broker.rack file=DIR/none key=a",
    );
    check(&[], "${secrets:a}", "needs a path");
    check(&[], "${dir:DIR:none}", "file=DIR key=none");
    check(
        &[],
        "${dir:DIR/..:x/password}",
        "must be the name of a file",
    );
    check(
        &[],
        "${strimzienv:NONE}",
        "is not set, or allowlist.pattern",
    );
    check(&[], "${strimzienv:DIR:RACK}", "have no path");
    check(&[], "pass${planted:word}", "config.providers does not list");
    let paths = "config.providers.secrets.param.allowed.paths";
    check(
        &[(paths, "/etc,DIR/other")],
        "${secrets:DIR/other/../secrets.properties:a}",
        "allowed.paths of the provider does not include the path",
    );
    check(&[(paths, "etc")], "", "the path must be absolute");
    let pattern = "config.providers.strimzienv.param.allowlist.pattern";
    check(
        &[(pattern, "RAC|OTHER")],
        "${strimzienv:RACK}",
        "does not match it",
    );
    check(&[(pattern, "(")], "", pattern);
    let misspelt = "config.providers.secrets.param.allowed.path";
    check(&[(misspelt, "/etc")], "", misspelt);
    let unknown = ("config.providers.vault.class", "x.Vault");
    check(
        &[unknown],
        "",
        "does not list this provider, add it setting=config.providers.vault.class",
    );
}

#[test]
fn other_classes_are_refused() {
    for class in ["x.Vault", ""] {
        let settings = [
            ("config.providers", "v"),
            ("config.providers.v.class", class),
        ];
        let error = resolve_one(&settings, "").expect_err("it is unknown");
        let expected = format!("class={class} setting=config.providers.v.class");
        assert!(error.contains(&expected), "{error}");
    }
}

#[test]
fn invalid_values_are_shown_as_they_were_written() {
    let pairs = [
        ("config.providers", "strimzienv"),
        ENVIRONMENT,
        ("num.partitions", "${strimzienv:PASSWORD}"),
    ];
    let config = BrokerConfig::load(&Sources {
        file: None,
        environment: vec![("PASSWORD".to_owned(), "planted".to_owned())],
        set: pairs
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .to_vec(),
    });
    let error = config.expect_err("it is no number").to_string();
    assert!(
        error.contains("value ${strimzienv:PASSWORD} for"),
        "{error}"
    );
    assert!(!error.contains("planted"), "{error}");
}
