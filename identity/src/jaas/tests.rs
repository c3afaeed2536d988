use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;

use super::*;

fn parse_setting(text: &str) -> Result<PlainUsers, JaasError> {
    super::parse_setting(text).map(|modules| modules.plain_users)
}

fn parse_file(text: &str, listener: &str) -> Result<Option<PlainUsers>, JaasError> {
    Ok(super::parse_file(text, listener)?.map(|modules| modules.plain_users))
}
use crate::sasl::tests::mutate;

/// Writes `P` instead of the class of PLAIN's login module.
fn with_class(text: &str) -> String {
    text.replace("P ", &format!("{PLAIN} "))
}

fn users(expected: &[(&str, &str)]) -> PlainUsers {
    let mut users = PlainUsers::default();
    for (name, password) in expected {
        users.insert(name, password);
    }
    users
}

#[test]
fn settings_mean_the_same_as_in_kafka() {
    // The results of `JaasConfig` in Kafka 4.4.
    let check = |text: &str, expected: &[(&str, &str)]| {
        let found = parse_setting(&with_class(text));
        assert_eq!(found, Ok(users(expected)), "{text}");
    };
    check(r#"P required user_alice="secret";"#, &[("alice", "secret")]);
    check(
        "P required\n  user_alice=\"a b\"\n user_bob='b\"c' ;\n",
        &[("alice", "a b"), ("bob", "b\"c")],
    );
    check("P Required user_a=word;", &[("a", "word")]);
    check("P REQUISITE user_a=w0rd-x_$y.z;", &[("a", "w0rd-x_$y.z")]);
    check(
        r#"P required user_a="a\"b\\c\nd\te\101f\x\8\400\0";"#,
        &[("a", "a\"b\\c\nd\teAfx8 0\0")],
    );
    check(
        r#"P required user_a="x\12345\07z\779";"#,
        &[("a", "xS45\u{7}z?9")],
    );
    check("P required user_a=\"a\\u0041\";", &[("a", "au0041")]);
    check("P required user_a=\"x\\\ny\";", &[("a", "x\ny")]);
    check(
        "P required user_a=\"open;\nuser_b=\"x\";",
        &[("a", "open;"), ("b", "x")],
    );
    check(r#"P required user_a="";"#, &[("a", "")]);
    check("P required;", &[]);
    check("P required user_a=x user_a=y;", &[("a", "y")]);
    check(r#"P required "user_a@b"="x";"#, &[("a@b", "x")]);
    check(
        "P required user_\u{e4}=\"\u{df}\u{20ac}\";",
        &[("\u{e4}", "\u{df}\u{20ac}")],
    );
    check("P required user_a=\u{20ac}x;", &[("a", "\u{20ac}x")]);
    check(
        "P required // comment\n user_a=x /* b */ user_b=y;",
        &[("a", "x"), ("b", "y")],
    );
    check("P required user_a=x/y z=1\n;", &[("a", "x")]);
    check(
        r#"P required user_a="${user.home}";"#,
        &[("a", "${user.home}")],
    );
    check(
        "P required username=admin password=x user_a=x;",
        &[("a", "x")],
    );
}

#[test]
fn settings_that_kafka_refuses_are_refused() {
    let check = |text: &str| {
        let found = parse_setting(&with_class(text));
        assert!(found.is_err(), "{text}: {found:?}");
    };
    for value in [
        "1234",
        "-x",
        ".x",
        "",
        "x!",
        "x # y",
        "x,user_b=y",
        "=x",
        "\"x\"\"",
        "x\u{85}",
    ] {
        check(&format!("P required user_a={value};"));
    }
    for text in [
        "",
        ";",
        "  // only a comment",
        "P ",
        "P ;",
        "P maybe;",
        "P required 1a=x;",
        "P required user_a;",
        "P required user_a \"x\";",
        "P required user_a=\"x\"",
        "P required user_a=\"x\\",
        "P required user_a=x /* open ;",
        "P required user_a@b=\"x\";",
        "P required user_a=x; P optional;",
        "P required user_a=x;;",
        "P required\u{a0}user_a=x;",
    ] {
        check(text);
    }
}

#[test]
fn files_mean_the_same_as_in_java() {
    // The results of `JavaLoginConfig` in Java 17, with Kafka's choice of the section.
    let check = |text: &str, expected: Option<&[(&str, &str)]>| {
        let found = parse_file(&with_class(text), "EXTERNAL");
        assert_eq!(found, Ok(expected.map(users)), "{text}");
    };
    check(
        "KafkaServer {\n P required\n user_a=\"x\"\n user_b=y;\n};\n",
        Some(&[("a", "x"), ("b", "y")]),
    );
    check(
        "KafkaServer { P required user_a=x; };\nexternal.KafkaServer { P required user_c=z; };",
        Some(&[("c", "z")]),
    );
    check(
        "\"KafkaServer\" { P required user_a=x; };",
        Some(&[("a", "x")]),
    );
    check(
        "KafkaServer { P required user_a=x; P required user_a=y user_b=y; };",
        Some(&[("a", "x"), ("b", "y")]),
    );
    check(
        "KafkaServer { P required user_a*=*x; };",
        Some(&[("a*", "*x")]),
    );
    check(
        "KafkaServer { P required user_a=\"a${b\"; };",
        Some(&[("a", "a${b")]),
    );
    check(
        "KafkaServer { P required user_a=\"${{self}}x\"; };",
        Some(&[("a", "${{self}}x")]),
    );
    check("KafkaServer { };", None);
    check("Client { org.apache.zookeeper.Digest required; };", None);
    check("", None);
}

#[test]
fn files_that_java_refuses_are_refused() {
    let check = |text: &str| {
        let found = parse_file(&with_class(text), "EXTERNAL");
        assert!(found.is_err(), "{text}: {found:?}");
    };
    check("KafkaServer { P required user_a=x; }");
    check("KafkaServer { P required user_a=x };");
    check("KafkaServer { P required user_a=12; };");
    check("KafkaServer { P required user_a=\"${nothing.here}\"; };");
    check("KafkaServer { P required user_a=x; };KafkaServer { P required user_a=y; };");
    check("KafkaServer { P required user_a=\"x\ny\"; };");
    check("KafkaServer P required user_a=x; };");
    check("{ P required user_a=x; };");
    check("KafkaServer { P required user_a=x; }; other");
}

#[test]
fn errors_name_the_line_or_the_alternative_but_no_password() {
    let check = |text: &str, expected: &str| {
        let error = parse_setting(&with_class(text)).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
        assert!(!error.contains("pass"), "{error}");
    };
    check("P required\n\nuser_a=\n=pass;", "a value after =; ");
    check("P required\n\nuser_a=\n=pass;", "line=4");
    check("P required user_a=pass@word;", "line=1");
    check("P pass;", "a control flag");
    check(&format!("{KERBEROS} required keyTab=x;"), "SCRAM-SHA-512");
    check(&format!("{MSK_IAM} required;"), "GetWebIdentityToken");
    check("io.confluent.Ldap required;", "class=io.confluent.Ldap");
}

#[test]
fn login_modules_of_other_mechanisms_have_no_users() {
    for class in [SCRAM, BEARER] {
        let found = parse_setting(&format!("{class} required user_a=x;"));
        assert_eq!(found, Ok(PlainUsers::default()));
    }
}

#[test]
fn passwords_are_not_printed() {
    let users = parse_setting(&with_class("P required user_alice=secret;")).unwrap();
    assert_eq!(format!("{users:?}"), r#"{"alice"}"#);
}

#[test]
fn mutated_configurations_give_users_or_an_error_without_a_panic() {
    let module = with_class("P required user_a=\"x\\101\" /* b */ user_b='y';");
    let file = format!("KafkaServer {{ {module} }};");
    let mut dice = ChaCha8Rng::seed_from_u64(4);
    let mut accepted = 0;
    for _ in 0..20_000 {
        let mutated = mutate(&mut dice, file.as_bytes());
        let text = String::from_utf8_lossy(&mutated);
        let _ = parse_setting(&text);
        accepted += u32::from(parse_file(&text, "x").is_ok());
    }
    assert!((1000..19_000).contains(&accepted), "{accepted}");
}
