//! The commands and findings for each kind of statement and file.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use serde_json::{Value, json};

use super::*;

const ACCOUNT: &str = "arn:aws:kafka:eu-west-1:1";
const CLUSTER: &str = "arn:aws:kafka:eu-west-1:1:cluster/prod/u-1";

/// Expands `EFFECT ACTION,ACTION PATH`, which `if`, `NotAction` or `NotResource` may follow.
fn statement(line: &str) -> Value {
    let words: Vec<_> = line.split(' ').collect();
    let actions: Vec<_> = words[1]
        .split(',')
        .map(|name| format!("kafka-cluster:{name}"))
        .collect();
    let element = |negated: &'static str| {
        if words.contains(&negated) {
            negated
        } else {
            &negated[3..]
        }
    };
    let mut json = json!({"Effect": words[0]});
    json[element("NotAction")] = json!(actions);
    json[element("NotResource")] = json!(format!("{ACCOUNT}:{}", words[2]));
    if words.contains(&"if") {
        json["Condition"] = json!({"Bool": {"aws:SecureTransport": true}});
    }
    json
}

fn policy(lines: &[&str]) -> String {
    let lines = lines
        .iter()
        .copied()
        .chain(["Allow Connect cluster/prod/*"]);
    json!({"Statement": Vec::from_iter(lines.map(statement))}).to_string()
}

fn translate(text: &str, cluster: Option<&str>) -> Result<Vec<Finding>, String> {
    let policy = IamPolicy {
        user: None,
        path: "roles/app.json".to_owned(),
        text: text.to_owned(),
    };
    findings(&[policy], cluster)
}

/// The options of each command, after the user.
fn options(found: &[Finding]) -> Vec<String> {
    let commands = found.iter().flat_map(|finding| &finding.commands);
    commands.map(|words| words[5..].join(" ")).collect()
}

/// With an empty `gap`, the translation has to be complete.
#[track_caller]
fn check(lines: &[&str], expected: &[&str], gap: &str) {
    let found = translate(&policy(lines), Some(CLUSTER)).unwrap();
    assert_eq!(options(&found), expected);
    assert_eq!(found.len() == 1, gap.is_empty(), "{found:?}");
    assert!(found[0].finding.contains(gap), "{found:?}");
}

#[test]
#[rustfmt::skip]
fn names_and_prefixes_are_translated() {
    check(&["Allow readdata,DescribeTopic topic/prod/u-1/a"], &["--topic a --allow describe,read"], "");
    check(&["Allow *Topic topic/prod/*"], &["--topic * --allow describe,create,alter,delete"], "");
    check(&["Allow CreateTopic topic/*/a-*"], &["--topic a- --prefix --allow create"], "");
    check(&["Allow * group/prod/*/-a:b"], &["--group=-a:b --allow describe,read,delete"], "");
    check(&["Allow * transactional-id/*/*/*"], &["--transactional-id * --allow describe,write"], "");
    check(&["Allow Write* cluster/pr?d/*"], &["--cluster --allow idempotent-write"], "");
    check(&["Allow Describe*,Delete* group/prod/* NotAction", "Allow DescribeGroup *"],
          &["--group * --allow describe,read"], "NotAction");
}

#[test]
fn an_allow_without_equivalent_is_left_out() {
    for (line, gap) in [
        ("Allow * topic/prod/* if", "aws:SecureTransport"),
        ("Allow * topic/prod/*/a NotResource", "NotResource"),
        ("Allow * topic/prod/*/*-test", "wildcard"),
        ("Allow * topic/prod/*/a?", "wildcard"),
        ("Allow * topic/prod/*/${aws:username}", "variable"),
        ("Allow * group/prod/u-1/a\nb", "control character"),
        ("Allow * topic/test/*", "nothing in this cluster"),
        ("Allow * topic/prod/orders*", "nothing in this cluster"),
        ("Allow ReadData cluster/prod/*", "nothing in this cluster"),
        ("Allow ReadDate *", "kafka-cluster:ReadDate"),
        ("Allow ReadData *", "DescribeTopic is not allowed"),
    ] {
        check(&[line], &[], gap);
    }
    check(
        &["Allow *Cluster *"],
        &["--cluster --allow describe"],
        "AlterCluster",
    );
}

#[test]
#[rustfmt::skip]
fn a_deny_comes_first_and_never_shrinks() {
    let all = "Allow CreateTopic *";
    let except_prefix = ["--topic a --prefix --deny create", "--topic * --allow create"];
    check(&[all, "Deny CreateTopic topic/prod/*/a*"], &except_prefix, "");
    check(&[all, "Deny CreateTopic topic/prod/*/a*z"], &except_prefix, "widened");
    check(&[all, "Deny CreateTopic topic/prod/*/a${aws:userid}"], &except_prefix, "variable");
    check(&[all, "Deny CreateTopic topic/prod/*/a* if"], &except_prefix, "always applies");
    check(&[all, "Deny CreateTopic topic/prod/*/a NotResource"], &["--topic a --allow create"], "NotResource");
    check(&[all, "Deny Connect *"], &[], "Connect");
    check(&["Allow CreateTopic topic/*/a", "Deny * topic/*/*z"], &["--topic a --allow create"], "widened");
}

#[test]
fn the_cluster_is_inferred_only_if_it_is_unambiguous() {
    let infer = |line| translate(&policy(&[line]), None);
    assert!(
        infer("Allow * topic/prod/u-1/a").unwrap()[0]
            .finding
            .ends_with(CLUSTER)
    );
    assert_eq!(
        options(&infer("Allow DescribeGroup group/*/a/b").unwrap()),
        ["--group a/b --allow describe"]
    );
    assert!(options(&infer("Allow * topic/prod/orders*").unwrap()).is_empty());
    for line in ["Allow * topic/test/*", "Deny * topic/prod/u*"] {
        assert!(infer(line).unwrap_err().contains("--iam-cluster"));
    }
    for arn in ["prod", "*", "arn:aws:kafka:eu-west-1:1:cluster/prod"] {
        assert!(translate(&policy(&[]), Some(arn)).is_err());
    }
}

#[test]
fn the_outputs_of_aws_are_unwrapped() {
    let document = json!({"Statement": statement("Allow Connect,CreateTopic *")});
    let text = document.to_string();
    let encoded = percent_encoding::utf8_percent_encode(&text, percent_encoding::NON_ALPHANUMERIC);
    for (file, user) in [
        (json!({"PolicyVersion": {"Document": document}}), "app"),
        (json!({"Document": encoded.to_string()}), "app"),
        (json!({"RoleName": "b", "PolicyDocument": document}), "b"),
        (json!({"Policy": text}), "app"),
    ] {
        let found = translate(&file.to_string(), Some(CLUSTER)).unwrap();
        let expected = format!("klamm acl add --user {user} --topic * --allow create");
        assert_eq!(found[0].commands[0].join(" "), expected);
    }
}

/// The output of `aws iam get-role-policy` for the role `b`.
fn policy_of_role(line: &str) -> String {
    let document = json!({"Statement": statement(line)});
    json!({"RoleName": "b", "PolicyDocument": document}).to_string()
}

#[test]
fn a_role_gets_its_acls_under_its_arn_too() {
    let found = translate(
        &policy_of_role("Allow Connect,CreateTopic *"),
        Some(CLUSTER),
    )
    .unwrap();
    let commands = found.iter().flat_map(|finding| &finding.commands);
    let users = Vec::from_iter(commands.map(|words| words[4].as_str()));
    assert_eq!(users, ["b", "arn:aws:iam::1:role/b"]);
}

#[test]
fn a_role_that_is_named_in_two_ways_is_refused() {
    let denying = IamPolicy {
        user: None,
        path: "inline.json".to_owned(),
        text: policy_of_role("Deny CreateTopic *"),
    };
    let allowing = IamPolicy {
        user: Some("arn:aws:iam::1:role/b".to_owned()),
        path: "managed.json".to_owned(),
        text: policy(&["Allow CreateTopic *"]),
    };
    let error = findings(&[denying, allowing], Some(CLUSTER)).unwrap_err();
    assert!(error.contains("arn:aws:iam::1:role/b=FILE"), "{error}");
}

#[test]
fn a_faulty_file_is_named_with_its_fault() {
    let valid = policy(&["Allow * * if"]);
    for (text, part) in [
        ("", "line 1"),
        ("[]", "no Statement"),
        (r#"{"Policy": {"Arn": "a"}}"#, "get-policy-version"),
        (r#"{"Statement": [], "Statement": []}"#, "repeated"),
        (r#"{"Statement": [7]}"#, "statement 1: a JSON object"),
        (
            r#"{"RoleName": "*", "Document": {"Statement": []}}"#,
            "one user",
        ),
        (&valid.replace("Condition", "Conditions"), "no element"),
        (&valid.replace("Condition", "NotAction"), "either Action"),
        (&valid.replace("Allow", "allow"), "Effect"),
        (&valid.replace("arn:", ""), "an ARN"),
    ] {
        let error = translate(text, None).unwrap_err();
        assert!(
            error.starts_with("roles/app.json: ") && error.contains(part),
            "{error}"
        );
    }
}

/// A second implementation of wildcards, by backtracking.
fn is_match(pattern: &[u8], text: &[u8]) -> bool {
    match (pattern, text) {
        ([b'*', rest @ ..], _) => (0..=text.len()).any(|skip| is_match(rest, &text[skip..])),
        ([wanted, rest @ ..], [letter, tail @ ..]) => {
            [b'?', *letter].contains(wanted) && is_match(rest, tail)
        }
        _ => pattern.is_empty() && text.is_empty(),
    }
}

/// IAM's decision about a group, when each condition has the less favourable result.
fn iam_allows(lines: &[&str], action: &str, group: &str) -> bool {
    let path = format!("group/prod/u-1/{group}");
    let applies = |line: &&&str| {
        let words: Vec<_> = line.split(' ').collect();
        let resource = words[2].replace("${v}", "b");
        is_match(words[1].as_bytes(), action.as_bytes()) != (words[3] == "NotAction")
            && is_match(resource.as_bytes(), path.as_bytes()) != (words[3] == "NotResource")
            && (words[3] != "if" || words[0] == "Deny")
    };
    let applying: Vec<_> = lines.iter().filter(applies).collect();
    !applying.is_empty() && applying.iter().all(|line| line.starts_with("Allow"))
}

/// Kafka's decision about a group. Every allowed operation implies Describe.
fn acls_allow(commands: &[String], operation: &str, group: &str) -> bool {
    let applies = |command: &&String| {
        let words: Vec<_> = command.split(' ').collect();
        let has_name = ["*", group].contains(&words[1])
            || words[2] == "--prefix" && group.starts_with(words[1]);
        let is_implied = operation == "describe" && command.contains("--allow");
        words[0] == "--group" && has_name && (command.contains(operation) || is_implied)
    };
    let applying: Vec<_> = commands.iter().filter(applies).collect();
    !applying.is_empty() && applying.iter().all(|command| command.contains("--allow"))
}

#[test]
fn random_policies_never_gain_a_permission() {
    let mut allowed = 0;
    for seed in 0..500 {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut pick =
            |choices: &[&'static str]| choices[random.next_u32() as usize % choices.len()];
        let lines = ["Allow", "Allow", "Allow", "Deny", "Deny"].map(|effect| {
            let action = pick(&["*Group", "*Group", "AlterGroup", "DescribeGroup"]);
            let cluster = pick(&["prod/u-1", "prod/u-1", "prod/*", "*", "test/*"]);
            let start = pick(&["a", "b", "ab", "*", "?", "a*"]);
            let end = pick(&["", "", "*", "*", "b", "${v}"]);
            let extra = pick(&["", "", "", "", "", "if", "NotAction", "NotResource"]);
            format!("{effect} {action} group/{cluster}/{start}{end} {extra}")
        });
        let lines = lines.each_ref().map(String::as_str);
        let commands = options(&translate(&policy(&lines), Some(CLUSTER)).unwrap());
        for group in [
            "a", "b", "c", "aa", "ab", "ba", "bb", "abb", "acb", "a/b", "c/a",
        ] {
            for (operation, action) in [("read", "AlterGroup"), ("describe", "DescribeGroup")] {
                if acls_allow(&commands, operation, group) {
                    allowed += 1;
                    assert!(
                        iam_allows(&lines, action, group),
                        "seed={seed} {action} {group} {lines:?} {commands:?}"
                    );
                }
            }
        }
    }
    assert!(
        allowed > 200,
        "too few permissions were compared: {allowed}"
    );
}
