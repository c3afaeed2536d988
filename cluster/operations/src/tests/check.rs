//! `klamm cluster check` finds each fault of a cluster that otherwise passes, and nothing else.

use klamm_admin_api::check::{self as api, BrokerSetup, LastVerification, Port};
use klamm_metadata::acl::{
    Acl, CLUSTER_NAME, Host, Operation, PatternType, Permission, ResourceType,
};
use klamm_metadata::{ConfigResource, ResourceKind};
use klamm_model::Principal;

use super::*;

struct Setup {
    world: World,
    brokers: Vec<BrokerSetup>,
    orders: PartitionKey,
}

impl Setup {
    /// A cluster without a fault. Each broker has a machine of its own.
    fn of(racks: &str) -> Self {
        let mut world = World::of(racks);
        world.put_on("mnopqr");
        let replicas = Vec::from_iter((1..=3).take(racks.len()));
        let orders = world.add("orders", &replicas, GB);
        world.partitions.insert(orders, (GB, 1_000));
        let brokers = (1..).take(racks.len()).map(|id| broker(id, orders));
        let mut setup = Self {
            world,
            brokers: brokers.collect(),
            orders,
        };
        setup.configure("klamm.inherited.remote.storage.enable", "true");
        setup
    }

    fn configure(&mut self, key: &str, value: &str) {
        self.world.apply(&MetadataRecord::Config {
            resource: ConfigResource::new(ResourceKind::Topic, "orders"),
            key: key.to_owned(),
            value: Some(value.to_owned()),
        });
    }

    fn alarm(&mut self, code: Code, is_problem: bool) {
        let text = "something".to_owned();
        let alarms = &mut self.world.machine(2).alarms;
        alarms.push(Alarm {
            code,
            is_problem,
            text,
        });
    }

    /// Checks the points that do not pass, each as `point: verdict`, and that one of their results contains `text`.
    #[track_caller]
    fn check(&self, expected: &[&str], text: &str) {
        let checked = check_setup(&self.world.snapshot(), &self.brokers, Vec::new());
        let mut results = checked.results;
        results
            .retain(|result| result.verdict != api::Verdict::Pass && result.point != "checklist");
        let found = results
            .iter()
            .map(|result| format!("{}: {}", result.point, result.verdict));
        assert_eq!(Vec::from_iter(found), expected, "{results:#?}");
        assert!(format!("{results:?}").contains(text), "{results:#?}");
        assert!(results.iter().all(|result| result.fix.is_some()));
        assert_eq!(
            checked.passed,
            !expected.iter().any(|result| result.ends_with("fail"))
        );
    }
}

fn broker(id: i32, (topic, partition): PartitionKey) -> BrokerSetup {
    let port = |name: &str| Port {
        name: name.to_owned(),
        is_for_kafka: name == "SASL_SSL",
        has_tls: true,
        needs_login: name == "SASL_SSL",
        ..Port::default()
    };
    BrokerSetup {
        broker: id,
        ports: vec![port("SASL_SSL"), port("admin")],
        enforces_acls: true,
        default_replication_factor: 3,
        has_archive: true,
        archives_new_topics: true,
        verifications: vec![LastVerification {
            topic_id: topic.to_string(),
            partition: partition.0,
            at: id.into(),
            is_intact: true,
        }],
        machine: api::Machine {
            kernel: Some("6.1.0-18-amd64".to_owned()),
            swap_bytes: Some(0),
            replicas_max: 1_000,
        },
        ..BrokerSetup::default()
    }
}

#[track_caller]
fn check(fault: impl FnOnce(&mut Setup), expected: &[&str], text: &str) {
    let mut setup = Setup::of("abc");
    fault(&mut setup);
    setup.check(expected, text);
}

#[track_caller]
fn check_broker(fault: impl FnOnce(&mut BrokerSetup), expected: &[&str], text: &str) {
    check(|setup| fault(&mut setup.brokers[2]), expected, text);
}

#[test]
fn a_cluster_without_a_fault_passes() {
    check(|_| (), &[], "");
}

#[test]
fn too_few_machines_zones_and_replicas_are_found() {
    Setup::of("a").check(
        &["brokers: fail", "zones: warn", "replicas: fail"],
        "1 broker on 1 machine",
    );
    check(
        |setup| setup.world.put_on("mmn"),
        &["brokers: fail"],
        "3 brokers on 2 machines",
    );
    Setup::of("ab-").check(&["zones: unknown"], "broker.rack");
    Setup::of("abb").check(&["zones: warn"], "in 2 zones");
    Setup::of("aabc").check(&["zones: warn"], "the metadata and orders-0");
    let fix = "klamm reassign --from-factor 1 --factor 3";
    let add_single = |setup: &mut Setup| {
        setup.world.add("__consumer_offsets", &[1], 0);
    };
    check(add_single, &["replicas: fail"], fix);
    check_broker(
        |broker| broker.default_replication_factor = 2,
        &["replicas: fail"],
        "on broker 3",
    );
}

#[test]
fn an_admin_port_that_accepts_changes_without_a_login_fails() {
    let alter = |user: &str, permission| MetadataRecord::Acl {
        acl: Acl {
            resource_type: ResourceType::Cluster,
            pattern_type: PatternType::Literal,
            name: CLUSTER_NAME.to_owned(),
            principal: Principal::user(user),
            host: Host::parse("*").expect("a host"),
            operation: Operation::Alter,
            permission,
        },
    };
    let advised = alter("ANONYMOUS", Permission::Deny);

    let mut without_acls = Setup::of("abc");
    without_acls.brokers[2].allows_without_acls = true;
    without_acls.check(&["logins: fail", "logins: warn"], "admin port of broker 3");
    without_acls.world.apply(&advised);
    without_acls.check(&["logins: warn"], "no ACL");

    let mut for_all_users = Setup::of("abc");
    for_all_users.world.apply(&alter("*", Permission::Allow));
    for_all_users.check(&["logins: fail"], "--user ANONYMOUS --cluster --deny alter");
    for_all_users.world.apply(&advised);
    for_all_users.check(&["logins: warn"], "User:*");
}

#[test]
fn a_drill_has_no_backup() {
    check(
        |setup| setup.alarm(Code::Archive, false),
        &["archive: warn"],
        "broker 2",
    );
}

#[test]
fn ports_that_strangers_can_use_are_found() {
    check_broker(
        |broker| broker.is_anonymous_super_user = true,
        &["logins: fail"],
        "super.users",
    );
    check_broker(
        |broker| broker.ports[0].has_tls = false,
        &["encryption: fail"],
        "SASL_SSL of broker 3",
    );
    check_broker(
        |broker| broker.ports[1].has_tls = false,
        &["encryption: fail"],
        "listener.name.admin.ssl",
    );
    let plain = |is_loopback, has_proxy| {
        move |broker: &mut BrokerSetup| {
            broker.ports[1].has_tls = false;
            broker.ports[1].is_loopback = is_loopback;
            broker.ports[1].has_proxy = has_proxy;
        }
    };
    check_broker(plain(true, false), &[], "");
    check_broker(plain(false, true), &["encryption: unknown"], "proxy");
    check_broker(
        |broker| broker.has_open_peer_port = true,
        &["encryption: fail"],
        "peer port",
    );
    check_broker(
        |broker| broker.ports[0].needs_login = false,
        &["logins: fail"],
        "needs no login",
    );
    check_broker(
        |broker| broker.enforces_acls = false,
        &["logins: fail"],
        "authorizer",
    );
    check(
        |setup| setup.alarm(Code::Certificate, false),
        &["certificates: warn"],
        "klamm secure renew",
    );
    check(
        |setup| setup.alarm(Code::Certificate, true),
        &["health: fail", "certificates: fail"],
        "broker 2",
    );
}

#[test]
fn missing_and_unverified_backups_are_found() {
    check_broker(
        |broker| broker.has_archive = false,
        &["archive: warn"],
        "klamm.archive.url",
    );
    check_broker(
        |broker| broker.has_archive_in_log_dir = true,
        &["archive: warn"],
        "log directory",
    );
    check_broker(
        |broker| broker.archives_new_topics = false,
        &["archive: warn"],
        "new.topics.enable=true",
    );
    let unarchive = |setup: &mut Setup| setup.configure("remote.storage.enable", "false");
    check(
        unarchive,
        &["archive: warn"],
        "klamm config set topic orders",
    );
    let fix = "klamm archive verify orders";
    check_broker(
        |broker| broker.verifications[0].is_intact = false,
        &["verification: fail"],
        fix,
    );
    check(
        |setup| setup.brokers[0].verifications[0].is_intact = false,
        &[],
        "",
    );
    check(
        |setup| setup.world.pass(32 * 24 * 60 * MINUTE),
        &["verification: warn"],
        fix,
    );
    let restart = |setup: &mut Setup| {
        setup
            .brokers
            .iter_mut()
            .for_each(|broker| broker.verifications.clear())
    };
    check(restart, &["verification: unknown"], fix);
}

#[test]
fn a_retention_that_does_not_fit_is_found() {
    let check = |rate: u64, settings: &[(&str, &str)], expected: &[&str], text: &str| {
        let mut setup = Setup::of("abc");
        setup.world.partitions.insert(setup.orders, (GB, rate));
        setup.configure("remote.storage.enable", "false");
        for (key, value) in settings {
            setup.configure(key, value);
        }
        setup.check(&[&["archive: warn"], expected].concat(), text);
    };
    // A week at 2 MB/s is 1,210 GB.
    check(
        2_000_000,
        &[],
        &["retention: fail"; 3],
        "120 % of the disks of broker 1",
    );
    check(1_000_000, &[], &[], "");
    check(2_000_000, &[("retention.bytes", "500000000000")], &[], "");
    check(2_000_000, &[("cleanup.policy", "compact")], &[], "");
    check(
        1,
        &[("retention.ms", "-1")],
        &["retention: warn"],
        "grow until the disks are full",
    );
    check(0, &[], &["retention: unknown"], "no records arrive");
}

#[test]
fn unsuitable_machines_and_old_clients_are_found() {
    let kernel = |release: &str| Some(release.to_owned());
    check_broker(
        |broker| broker.machine.kernel = kernel("5.10.0"),
        &["machines: warn"],
        "Linux 5.14",
    );
    check_broker(|broker| broker.machine.kernel = kernel("10.2+"), &[], "");
    check_broker(
        |broker| broker.machine.kernel = None,
        &["machines: unknown"],
        "uname",
    );
    check_broker(
        |broker| broker.machine.swap_bytes = Some(1),
        &["machines: warn"],
        "swapoff",
    );
    check_broker(
        |broker| broker.machine.replicas_max = 1,
        &["machines: warn"],
        "vm.max_map_count",
    );
    check(
        |setup| setup.alarm(Code::Clock, false),
        &["machines: warn"],
        "clock",
    );
    check_broker(
        |broker| broker.creates_topics_on_use = true,
        &["topic creation: warn"],
        "auto.create",
    );
    check_broker(
        |broker| broker.refused_clients.push("sarama".to_owned()),
        &["clients: warn"],
        "sarama",
    );
    check_broker(
        |broker| broker.has_converted_records = true,
        &["clients: warn"],
        "0.10",
    );
    let downgrade = |setup: &mut Setup| {
        setup.world.register(3, 'c', KLAMM_VERSION_LEVEL + 1);
        setup.world.put_on("mno");
    };
    check(downgrade, &["versions: warn"], "older version");
}

#[test]
fn no_point_passes_that_needs_a_missing_broker() {
    let mut setup = Setup::of("abc");
    setup.brokers.pop();
    let results = check_setup(&setup.world.snapshot(), &setup.brokers, Vec::new()).results;
    let passed = results
        .iter()
        .filter(|result| result.verdict == api::Verdict::Pass);
    let passed = Vec::from_iter(passed.map(|result| result.point.as_str()));
    assert_eq!(passed, ["health", "brokers", "zones", "versions"]);
}
