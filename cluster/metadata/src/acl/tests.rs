//! Tests decisions against those of Kafka and against a simple model, and what filters find.

use std::alloc::System;
use std::net::IpAddr;

use klamm_model::Principal;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};

use super::*;

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

const KAFKA_DECISIONS: &str = include_str!("kafka-decisions.txt");

fn principal(text: &str) -> Principal {
    Principal::parse(text).expect(text)
}

/// The variant that is called `name`.
fn named<T: Copy + std::fmt::Debug>(all: &[T], name: &str) -> T {
    let mut all = all.iter();
    *all.find(|variant| format!("{variant:?}") == name)
        .expect(name)
}

/// An ACL written as "permission principal host operation resource-type pattern-type name".
fn acl(text: &str) -> Acl {
    let words: Vec<_> = text.split(' ').collect();
    let [
        permission,
        user,
        host,
        operation,
        resource_type,
        pattern_type,
        name,
    ] = words[..]
    else {
        panic!("not an ACL: {text}");
    };
    Acl {
        resource_type: named(&ResourceType::ALL, resource_type),
        pattern_type: named(&PatternType::ALL, pattern_type),
        name: name.to_owned(),
        principal: principal(user),
        host: Host::parse(host).expect(host),
        operation: named(&Operation::ALL, operation),
        permission: named(&Permission::ALL, permission),
    }
}

fn image(acls: &[&str]) -> AclImage {
    acls.iter().map(|text| acl(text)).collect()
}

#[test]
fn decisions_are_those_of_kafka() {
    let mut acls = AclImage::default();
    let mut settings = AuthorizerSettings::default();
    let mut decisions = 0;
    for line in KAFKA_DECISIONS
        .lines()
        .filter(|line| !line.starts_with('#'))
    {
        let (mark, rest) = line.split_once(' ').expect("a mark and more");
        if mark == "=" {
            let (openness, super_users) = rest.split_once(' ').unwrap_or((rest, ""));
            settings = AuthorizerSettings::new(super_users, openness == "open").expect(rest);
            acls = AclImage::default();
            continue;
        }
        if !["+", "-"].contains(&mark) {
            acls.insert(&acl(line));
            continue;
        }
        let words: Vec<_> = rest.split(' ').collect();
        let user = principal(words[0]);
        let address = words[1].parse().expect("an address");
        let operation = named(&Operation::ALL, words[2]);
        let resource_type = named(&ResourceType::ALL, words[3]);
        let authorizer = Authorizer {
            acls: &acls,
            settings: &settings,
        };
        let verdict = match words.get(4) {
            Some(name) => {
                let resource = Resource {
                    resource_type,
                    name,
                };
                authorizer.decide(&user, address, operation, resource)
            }
            None => authorizer.decide_any(&user, address, operation, resource_type),
        };
        assert_eq!(verdict.is_allowed, mark == "+", "{line} {acls:?}");
        decisions += 1;
    }
    assert!(decisions > 400, "{decisions}");
}

struct Dice(ChaCha8Rng);

impl Dice {
    fn of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.0.next_u32() as usize % all.len()]
    }

    fn name(&mut self) -> &'static str {
        self.of(&[
            "a", "ab", "abc", "abd", "b", "é", "éa", "ê", "*", "hardcode",
        ])
    }

    fn principal(&mut self) -> Principal {
        principal(self.of(&["User:alice", "User:bob", "User:*", "Group:alice"]))
    }

    fn acl(&mut self) -> Acl {
        let host = self.of(&["*", "*", "10.0.0.7", "10.0.0.0/8", "::1", "::/0", "a.host"]);
        Acl {
            resource_type: self.of(&[ResourceType::Topic, ResourceType::Topic, ResourceType::User]),
            pattern_type: self.of(&PatternType::ALL),
            name: self.name().to_owned(),
            principal: self.principal(),
            host: Host::parse(host).expect("valid"),
            operation: self.of(&Operation::ALL),
            permission: self.of(&[Permission::Deny, Permission::Allow, Permission::Allow]),
        }
    }
}

/// The ACLs as a list, and decisions as Kafka's documentation describes them.
struct Model {
    acls: Vec<Acl>,
    is_open: bool,
}

impl Model {
    fn applies(acl: &Acl, user: &Principal, address: &str) -> bool {
        let is_from = match acl.host.as_str() {
            "*" => true,
            "10.0.0.0/8" => address.starts_with("10."),
            "::/0" => address.contains(':'),
            host => host == address,
        };
        is_from && (acl.principal == *user || acl.principal.to_string() == "User:*")
    }

    fn allows(&self, user: &Principal, address: &str, operation: Operation, name: &str) -> bool {
        let matching = self.acls.iter().filter(|acl| {
            acl.resource_type == ResourceType::Topic
                && match acl.pattern_type {
                    PatternType::Literal => acl.name == name || acl.name == "*",
                    PatternType::Prefixed => name.starts_with(&acl.name),
                }
        });
        let matching: Vec<_> = matching.collect();
        if matching.is_empty() {
            return self.is_open;
        }
        let has = |permission: Permission, operations: &[Operation]| {
            let mut acls = matching.iter();
            acls.any(|acl| {
                acl.permission == permission
                    && Self::applies(acl, user, address)
                    && (acl.operation == Operation::All || operations.contains(&acl.operation))
            })
        };
        use Operation::*;
        let sufficient: &[Operation] = match operation {
            Describe => &[Describe, Read, Write, Delete, Alter],
            DescribeConfigs => &[DescribeConfigs, AlterConfigs],
            _ => &[operation],
        };
        !has(Permission::Deny, &[operation]) && has(Permission::Allow, sufficient)
    }

    /// Whether the user may perform the operation on some topic.
    fn allows_any(&self, user: &Principal, address: &str, operation: Operation) -> bool {
        let patterns = |permission| {
            let acls = self.acls.iter().filter(move |acl| {
                acl.permission == permission
                    && acl.resource_type == ResourceType::Topic
                    && Self::applies(acl, user, address)
                    && [Operation::All, operation].contains(&acl.operation)
            });
            acls.map(|acl| (acl.pattern_type, acl.name.as_str()))
        };
        let denied: Vec<_> = patterns(Permission::Deny).collect();
        let allowed: Vec<_> = patterns(Permission::Allow).collect();
        let all = (PatternType::Literal, "*");
        let is_free = |(kind, name): &(PatternType, &str)| {
            !denied
                .iter()
                .any(|(denied_kind, denied_name)| match denied_kind {
                    PatternType::Prefixed => name.starts_with(denied_name),
                    PatternType::Literal => *kind == PatternType::Literal && name == denied_name,
                })
        };
        self.allows(user, address, operation, "hardcode")
            || !denied.contains(&all) && (allowed.contains(&all) || allowed.iter().any(is_free))
    }
}

#[test]
fn random_decisions_follow_the_description_of_kafkas_rules() {
    let mut allowed = [0; 2];
    for seed in 0..3_000 {
        let mut dice = Dice(ChaCha8Rng::seed_from_u64(seed));
        let is_open = dice.of(&[true, false]);
        let settings = AuthorizerSettings::new("", is_open).expect("valid");
        let mut acls = AclImage::default();
        let mut model = Model {
            acls: Vec::new(),
            is_open,
        };
        for _ in 0..dice.of(&[0, 1, 2, 4, 8, 30]) {
            let acl = dice.acl();
            acls.insert(&acl);
            model.acls.push(acl);
            if dice.of(&[0, 1, 2]) == 0 {
                let removed = dice.of(&[0, model.acls.len() - 1]);
                let removed = model.acls.swap_remove(removed);
                model.acls.retain(|acl| *acl != removed);
                acls.remove(&removed);
            }
        }
        let settings = &settings;
        let authorizer = Authorizer {
            acls: &acls,
            settings,
        };
        for _ in 0..20 {
            let user = dice.principal();
            let name = dice.name();
            let address = dice.of(&["10.0.0.7", "10.1.0.7", "192.168.0.1", "::1", "2001:db8::1"]);
            let operation = dice.of(&Operation::ALL);
            let from: IpAddr = address.parse().expect("an address");
            let resource_type = ResourceType::Topic;
            let resource = Resource {
                resource_type,
                name,
            };
            let found = [
                authorizer
                    .decide(&user, from, operation, resource)
                    .is_allowed,
                authorizer
                    .decide_any(&user, from, operation, resource_type)
                    .is_allowed,
            ];
            let expected = [
                model.allows(&user, address, operation, name),
                model.allows_any(&user, address, operation),
            ];
            let request = format!("seed={seed} {user} {address} {operation:?} {name}");
            assert_eq!(found, expected, "{request} {:?}", model.acls);
            allowed[0] += u32::from(found[0]);
            allowed[1] += u32::from(found[1]);
        }
    }
    let is_mixed = |allowed: u32| (6_000..54_000).contains(&allowed);
    assert!(allowed.into_iter().all(is_mixed), "{allowed:?}");
}

#[test]
fn a_verdict_names_the_rule_that_decided() {
    let acls = image(&[
        "Allow User:alice * Read Topic Prefixed or",
        "Deny User:* 10.0.0.7 Read Topic Literal orders",
    ]);
    let settings = AuthorizerSettings::new(" User:root ;; Group:a:b ", true).expect("valid");
    let authorizer = Authorizer {
        acls: &acls,
        settings: &settings,
    };
    let check = |user: &str, address: &str, name: &str, is_allowed, rule: Rule<'_>| {
        let resource = Resource {
            resource_type: ResourceType::Topic,
            name,
        };
        let user = principal(user);
        let address = address.parse().expect(address);
        let verdict = authorizer.decide(&user, address, Operation::Read, resource);
        assert_eq!(verdict, Verdict { is_allowed, rule }, "{user} {name}");
    };
    let allow = acl("Allow User:alice * Read Topic Prefixed or");
    let deny = acl("Deny User:* 10.0.0.7 Read Topic Literal orders");
    check("User:alice", "10.0.0.8", "orders", true, Rule::Acl(&allow));
    check("User:alice", "10.0.0.7", "orders", false, Rule::Acl(&deny));
    let mapped = "::ffff:10.0.0.7";
    check("User:alice", mapped, "orders", false, Rule::Acl(&deny));
    check("User:bob", "10.0.0.8", "orders", false, Rule::Default);
    check("User:bob", "10.0.0.8", "free", true, Rule::Default);
    check("User:root", "10.0.0.7", "orders", true, Rule::SuperUser);
    check("Group:a:b", "10.0.0.7", "orders", true, Rule::SuperUser);
}

#[test]
fn super_users_have_to_be_principals() {
    let refused = AuthorizerSettings::new("User:root;alice", false).expect_err("no kind");
    assert!(refused.to_string().ends_with("found=alice"), "{refused}");
}

#[test]
fn allowed_operations_are_a_bit_field() {
    let acls = image(&["Allow User:alice * AlterConfigs Group Literal g"]);
    let resource = |resource_type, name| Resource {
        resource_type,
        name,
    };
    let check = |settings: &AuthorizerSettings, resource, expected: i32| {
        let acls = &acls;
        let authorizer = Authorizer { acls, settings };
        let address = "10.0.0.7".parse().expect("an address");
        let found = authorizer.operations(&principal("User:alice"), address, resource);
        assert_eq!(found, expected, "{resource:?}");
    };
    let group = resource(ResourceType::Group, "g");
    check(&AuthorizerSettings::default(), group, 1 << 10 | 1 << 11);
    check(&AuthorizerSettings::default(), Resource::CLUSTER, 0);
    let open = AuthorizerSettings::new("", true).expect("valid");
    // The numbers that Kafka 4.4 computes from its AclEntry.
    let all = [3_576, 3_400, 8_096, 33_040, 256, 24_576];
    for (resource_type, all) in ResourceType::ALL.into_iter().zip(all) {
        check(&open, resource(resource_type, "x"), all);
        assert_eq!(resource_type.all_operations(), all, "{resource_type:?}");
    }
}

#[test]
fn hosts_are_addresses_and_ranges_in_any_notation() {
    let check = |host: &str, address: &str, expected: bool| {
        let parsed = Host::parse(host).expect(host);
        let address: IpAddr = address.parse().expect(address);
        assert_eq!(parsed.matches(address), expected, "{host} {address}");
        assert_eq!(parsed.as_str(), host);
    };
    check("*", "::1", true);
    check("0:0:0:0:0:0:0:1", "::1", true);
    check("::1", "::1", true);
    check("::ffff:10.0.0.7", "10.0.0.7", true);
    check("10.0.0.7", "10.0.0.8", false);
    check("10.1.2.3/8", "10.0.0.7", true);
    check("10.0.0.0/8", "11.0.0.7", false);
    check("0.0.0.0/0", "::1", false);
    check("2001:db8::/33", "2001:db8:8000::1", false);
    check("2001:db8::/33", "2001:db8:7fff::1", true);
    check("localhost", "127.0.0.1", false);

    let refused = |host: &str, expected: &str| {
        let error = Host::parse(host).expect_err(host);
        assert_eq!(error.to_string(), expected);
    };
    refused("", "Host pattern cannot be null or empty");
    for range in [
        "10.0.0.0/33",
        "10.0.0/8",
        "10.0.0.0/",
        "/8",
        "a/8",
        "::/129",
        "::ffff:10.0.0.0/104",
    ] {
        refused(
            range,
            &format!("Invalid CIDR notation '{range}': Could not parse [{range}]"),
        );
    }
}

#[test]
fn filters_find_acls_by_every_part() {
    let acls = image(&[
        "Allow User:alice * Read Topic Literal orders",
        "Allow User:alice * Read Topic Prefixed ord",
        "Deny User:bob 10.0.0.7 Write Topic Literal *",
        "Allow User:alice * Read Group Literal orders",
    ]);
    // Resource type, pattern type, operation, permission; name, principal, host.
    let check = |numbers: [i8; 4], texts: [Option<&str>; 3], expected: &[&str]| {
        let [resource_type, pattern_type, operation, permission] = numbers;
        let [name, principal, host] = texts.map(|text| text.map(str::to_owned));
        let filter = AclFilter {
            resource_type,
            pattern_type,
            name,
            principal,
            host,
            operation,
            permission,
        };
        let found = acls.find(&filter);
        let found = found.map(|acl| {
            format!(
                "{:?} {:?} {}",
                acl.resource_type, acl.pattern_type, acl.name
            )
        });
        assert_eq!(found.collect::<Vec<_>>(), expected, "{filter:?}");
    };
    let all = "Topic Literal *";
    let orders = "Topic Literal orders";
    let ord = "Topic Prefixed ord";
    let group = "Group Literal orders";
    check([1; 4], [None; 3], &[all, orders, ord, group]);
    check([2, 1, 1, 1], [None; 3], &[all, orders, ord]);
    check([1, 4, 1, 1], [None; 3], &[ord]);
    check([1, 1, 4, 1], [None; 3], &[all]);
    check([1, 1, 1, 3], [None; 3], &[orders, ord, group]);
    check([1; 4], [Some("orders"), None, None], &[orders, group]);
    check([1; 4], [None, Some("User:bob"), None], &[all]);
    check([1; 4], [None, None, Some("*")], &[orders, ord, group]);
    // All patterns that match a name.
    check(
        [2, 2, 1, 1],
        [Some("orders"), None, None],
        &[all, orders, ord],
    );
    check([2, 2, 1, 1], [Some("order"), None, None], &[all, ord]);
    check([2, 2, 1, 1], [Some("pay"), None, None], &[all]);
    check([2, 2, 1, 1], [None; 3], &[all, orders, ord]);
    check([2, 3, 1, 1], [Some("orders"), None, None], &[orders]);
    // Unknown numbers.
    check([99, 1, 1, 1], [None; 3], &[]);
    check([1, 0, 1, 1], [None; 3], &[]);
}

#[test]
fn a_removed_acl_leaves_nothing_behind() {
    let mut acls = AclImage::default();
    let entry = acl("Allow User:alice * Read Topic Prefixed ord");
    let before = acls.clone();
    acls.insert(&entry);
    assert!(acls.contains(&entry) && !before.contains(&entry));
    acls.remove(&entry);
    assert_eq!((acls.contains(&entry), acls.iter().count()), (false, 0));
    let topics = [&acls, &before].map(|acls| acls.of_type(ResourceType::Topic));
    assert_eq!(topics[0], topics[1], "no empty lists are left");
}

#[test]
fn a_decision_allocates_nothing() {
    let acls = image(&[
        "Deny User:bob 10.0.0.7 Write Topic Literal *",
        "Allow User:alice 10.0.0.0/8 Read Topic Prefixed ord",
        "Allow User:alice * Write Topic Prefixed or",
    ]);
    let settings = AuthorizerSettings::new("User:root;User:admin", false).expect("valid");
    let authorizer = Authorizer {
        acls: &acls,
        settings: &settings,
    };
    let user = principal("User:alice");
    let address = IpAddr::from([10, 0, 0, 7]);
    let resource = Resource {
        resource_type: ResourceType::Topic,
        name: "orders",
    };
    // The minimum counts, since other tests allocate at the same time.
    let fewest = |work: &dyn Fn()| {
        let tries = (0..10_000).map(|_| {
            let region = Region::new(ALLOCATOR);
            work();
            region.change().allocations
        });
        tries.min().expect("there are tries")
    };
    let decide = || {
        let verdict = authorizer.decide(&user, address, Operation::Read, resource);
        assert!(verdict.is_allowed);
    };
    assert_eq!(fewest(&decide), 0);
    assert!(
        fewest(&|| drop(principal("User:alice"))) > 0,
        "counting works"
    );
}
