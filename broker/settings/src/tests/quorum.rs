//! Kafka's settings for a cluster.

use super::*;

const VOTERS: &str = "controller.quorum.voters";
const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";
const SECOND_OF_THREE: [(&str, &str); 5] = [
    ("node.id", "2"),
    ("process.roles", "broker,controller"),
    ("listeners", "PLAINTEXT://:9092, CONTROLLER://:9093"),
    ("controller.listener.names", "CONTROLLER"),
    (VOTERS, "1@a:9093, 2@b:19093,3@[::1]:9093"),
];

fn cluster_with(changes: &[(&str, &str)]) -> Result<Option<ClusterConfig>, String> {
    Ok(load(&[&SECOND_OF_THREE, changes].concat())?.cluster)
}

#[test]
fn voters_are_seeds_and_the_controllers_listener_is_for_peers() {
    let cluster = cluster_with(&[]).unwrap().unwrap();
    assert_eq!(cluster.size, 3);
    assert_eq!(cluster.seeds[2], ("::1".to_owned(), 9093));
    assert_eq!(cluster.listener, (String::new(), 9093));
    assert_eq!(cluster.advertised, Some(("b".to_owned(), 19093)));
}

#[test]
fn with_bootstrap_servers_the_advertised_listener_is_the_own_address() {
    let changes = [
        (VOTERS, ""),
        (BOOTSTRAP_SERVERS, "a:1,b:2"),
        ("advertised.listeners", "CONTROLLER://b:2"),
    ];
    let cluster = cluster_with(&changes).unwrap().unwrap();
    assert_eq!(cluster.size, 2);
    assert_eq!(cluster.advertised, Some(("b".to_owned(), 2)));
}

#[test]
fn one_voter_or_seeds_of_klamm_leave_the_controllers_listener_closed() {
    assert!(cluster_with(&[(VOTERS, "2@b:9093")]).unwrap().is_none());
    assert!(
        cluster_with(&[("klamm.seed.brokers", "")])
            .unwrap()
            .is_none()
    );
    let cluster = cluster_with(&[
        ("klamm.seed.brokers", "a:9192"),
        ("process.roles", "broker"),
    ]);
    assert_eq!(cluster.unwrap().unwrap().listener.1, 9192);
}

#[test]
fn what_would_split_the_cluster_or_lose_its_security_is_refused() {
    let check = |changes: &[(&str, &str)], expected: &str| {
        let error = cluster_with(changes).unwrap_err();
        assert!(error.contains(expected), "{changes:?}: {error}");
    };
    check(&[("process.roles", "controller")], "remove this one");
    check(&[("process.roles", "broker")], "no separate controllers");
    check(&[("node.id", "4")], "lacks this broker");
    check(&[(VOTERS, "b:9093")], "must look like");
    check(
        &[("controller.listener.names", "")],
        "name one of listeners",
    );
    check(
        &[(VOTERS, ""), ("zookeeper.connect", "z:2181")],
        "one of several",
    );
    check(
        &[(VOTERS, ""), (BOOTSTRAP_SERVERS, "a:9093")],
        "one of several",
    );
    check(
        &[(
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL",
        )],
        "klamm.cluster.secret",
    );
    check(
        &[("security.inter.broker.protocol", "SASL_PLAINTEXT")],
        "klamm.cluster.secret",
    );
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test makes a log directory")]
fn a_broker_that_an_earlier_version_has_started_alone_continues() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("klamm.journal"), "").unwrap();
    let changes = [
        ("process.roles", "broker"),
        ("log.dirs", dir.path().to_str().unwrap()),
    ];
    assert!(cluster_with(&changes).unwrap().is_none());
}

#[test]
fn localhost_is_advertised_only_to_voters_on_the_same_machine() {
    for (voters, expected) in [
        ("1@a:1,2@localhost:2", "b"),
        ("1@localhost:1,2@localhost:2", "localhost"),
    ] {
        let cluster = cluster_with(&[
            (VOTERS, voters),
            ("advertised.listeners", "CONTROLLER://b:2"),
        ]);
        assert_eq!(
            cluster.unwrap().unwrap().advertised,
            Some((expected.to_owned(), 2))
        );
    }
}
