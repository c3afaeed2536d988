use super::*;
use crate::keystore::read_trusted;

const ALICE: &str = "CN=Alice,OU=Data,O=Acme,C=DE";

/// Compares with the result of `SslPrincipalMapper` in Kafka 4.4; `None` if no rule applies.
fn check(rules: &str, subject: &str, expected: Option<&str>) {
    let parsed = MappingRules::parse(rules).expect("the rules are valid");
    let expected = expected.map(str::to_owned).ok_or(NoPrincipal::NoRule {
        subject: subject.to_owned(),
    });
    assert_eq!(parsed.apply(subject.to_owned()), expected, "{rules}");
}

#[test]
fn the_first_rule_that_matches_the_whole_name_decides() {
    check("DEFAULT", ALICE, Some(ALICE));
    check("", ALICE, None);
    check(" , DEFAULT,", ALICE, Some(ALICE));
    check("RULE:^CN=(.*?),OU=.*$/$1/L,DEFAULT", ALICE, Some("alice"));
    check(
        "RULE:^CN=Bob,.*$/b/, RULE:^CN=Alice,.*$/a/ ,DEFAULT",
        ALICE,
        Some("a"),
    );
    check("RULE:^CN=Bob,.*$/b/", ALICE, None);
    check("RULE:CN=Alice/a/", ALICE, None);
}

#[test]
fn every_match_within_the_name_is_replaced() {
    check(
        "RULE:CN=(.*?),OU=(.*?)/$1/",
        ALICE,
        Some("AliceData,O=Acme,C=DE"),
    );
    check(
        "RULE:CN=(.*?)/$1/",
        ALICE,
        Some("Alice,OU=Data,O=Acme,C=DE"),
    );
    // `.*` also matches the empty text at the end.
    check(
        "RULE:(.*)/$1-x/",
        ALICE,
        Some("CN=Alice,OU=Data,O=Acme,C=DE-x-x"),
    );
    check("RULE:.*/x/", ALICE, Some("xx"));
    check("RULE:.+/x/", ALICE, Some("x"));
    check("RULE:.*//", ALICE, Some(""));
}

#[test]
fn references_to_missing_groups_are_text() {
    check("RULE:^CN=(.*?),(.*)$/$1@$3/", ALICE, Some("Alice@$3"));
    check("RULE:^CN=(.*?),(.*)$/$12/U", ALICE, Some("ALICE2"));
    check(r"RULE:^CN=(.*?),.*$/\$1\/$1/", ALICE, Some("$1/Alice"));
    check(
        "RULE:^CN=(?<name>.*?),OU=(?<unit>.*?),.*$/${unit}:${name}/",
        ALICE,
        Some("Data:Alice"),
    );
}

#[test]
fn patterns_are_java_s() {
    let zoe = "CN=Zo\u{eb},OU=Stra\u{df}e";
    check(r"RULE:^CN=(\w+),.*$/$1/", zoe, None);
    check(
        r"RULE:^CN=(\p{Lower}+|\p{Upper}\p{L}+),.*$/$1/",
        zoe,
        Some("Zo\u{eb}"),
    );
    check("RULE:^CN=(.*?),OU=(.*)$/$2/U", zoe, Some("STRASSE"));
    check(
        "RULE:^(?!.*OU=)CN=(.*)$/$1/,RULE:^.*OU=(.*?),.*$/$1/",
        ALICE,
        Some("Data"),
    );
    check("RULE:(?i)^cn=(.*?),.*$/$1/", ALICE, Some("Alice"));

    let acme = r"CN=Acme\, Inc.,C=DE";
    check("RULE:^CN=(.*?),C=.*$/$1/", acme, Some(r"Acme\, Inc."));
    check(
        r"RULE:^CN=([^,\\]+)\\,\h(.*?),.*$/$1 $2/",
        acme,
        Some("Acme Inc."),
    );
    check(r"RULE:^\QCN=Acme\, \E(.*?),.*$/$1/", acme, Some("Inc."));
    check(
        r"RULE:^CN=((\\, *|\w| )+)(\.,.*|$)/$1/,DEFAULT",
        acme,
        Some(r"Acme\, Inc"),
    );
}

#[test]
fn rules_are_split_as_in_kafka() {
    let check = |rules, expected| {
        let parsed = MappingRules::parse(rules).expect("the rules are valid");
        assert_eq!(parsed.0.len(), expected, "{rules}");
    };
    check(",   , , ,      , , ,   ", 0);
    check("     ,  , RULE:   /  /U    ,,  ,DEFAULT, ,", 2);
    check(r"RULE:\**\/+/*/L,RULE:\/*\**/**/", 2);
    check(
        r"RULE:,RULE:,/,RULE:,\//U,RULE:,/RULE:,/,RULE:,RULE:,/L,RULE:,/L,RULE:, DEFAULT, /DEFAULT/,DEFAULT",
        5,
    );
}

#[test]
fn invalid_rules_are_named() {
    let check = |rules, rule, reason: &str| {
        let error = MappingRules::parse(rules).expect_err("a rule is invalid");
        assert_eq!(error.rule, rule);
        assert!(error.reason.contains(reason), "{error}");
    };
    let form = "expected DEFAULT or RULE:";
    check("DEFAULT,default", "default", form);
    check("DEFAULT/L", "DEFAULT/L", form);
    check("RULE:^CN=(.*?),.*$/$1/LU", "RULE:^CN=(.*?),.*$/$1/LU", form);
    // Without the last slash, the comma ends the rule.
    check("RULE:^CN=(.*?),.*$/$1", "RULE:^CN=(.*?)", form);
    check("RULE:(/x/", "RULE:(/x/", "parenthesis");
    check("RULE:(?U)x/x/", "RULE:(?U)x/x/", "flags");
    // Kafka accepts these and then fails for each client to which they apply.
    check("RULE:.*/$1/", "RULE:.*/$1/", "has no groups");
    check(
        "RULE:(.*)/$x/",
        "RULE:(.*)/$x/",
        "must be followed by a group",
    );
    check("RULE:(.*)/${x}/", "RULE:(.*)/${x}/", "no group \"x\"");
}

#[test]
fn slow_patterns_are_stopped() {
    let slow = |rule| {
        let rules = MappingRules::parse(rule).expect("the rule is valid");
        let subject = format!("CN={}", "a".repeat(2_000));
        assert!(matches!(
            rules.apply(subject),
            Err(NoPrincipal::TooSlow { .. })
        ));
    };
    slow(r"RULE:(?=CN)CN=(a|aa)+\1b/x/");
    slow("RULE:(.*?)/x/");
}

#[test]
fn the_principal_is_that_of_the_client_s_own_certificate() {
    let file = include_bytes!("../../testdata/stores/bag-attributes.pem");
    let chain = read_trusted(file, None).expect("the file contains certificates");
    let rules = MappingRules::parse("RULE:^CN=(.*?),.*$/$1/").expect("the rule is valid");
    assert_eq!(rules.principal(&chain), Ok(Principal::user("v1")));
    assert_eq!(rules.principal(&[]), Ok(Principal::anonymous()));
}
