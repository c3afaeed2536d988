//! Brokers with a secret encrypt their connections and refuse others.

use std::sync::mpsc::{TryRecvError, channel};

use super::{Cluster, Follower, numbers};
use crate::broker::{Broker, serve};
use crate::process::Process;
use crate::support::TempDir;

/// With this setting, brokers accept only encrypted connections from each other.
pub(super) const SECRET: (&str, &str) = (
    "klamm.cluster.secret",
    "q83vEjRWeJCrze8SNFZ4kAq83vEjRWeJCrze8SNFZ4k=",
);
const OTHER_SECRET: (&str, &str) = ("klamm.cluster.secret", "0123456789abcdef0123456789abcdef");

const UNENCRYPTED: &str = "one of the two brokers does not encrypt";
const DIFFERENT: &str = "the two brokers have different secrets";

/// Restarts a broker with these settings while records are produced. `sent` is the producer and the
/// number of its records.
fn restart_under_load(
    cluster: &mut Cluster,
    at: usize,
    settings: &[(&str, &str)],
    sent: &mut Option<(i64, i32)>,
) {
    let stopping = cluster.slots[at].broker.take().expect("it runs");
    let others = &*cluster;
    let process = std::thread::scope(|scope| {
        let (stop, stopped) = channel::<()>();
        let before = *sent;
        let load = scope.spawn(move || {
            let mut follower = match before {
                None => Follower::new(others, "t"),
                Some((producer, sent)) => Follower::resumed(others, "t", producer, sent),
            };
            while stopped.try_recv() == Err(TryRecvError::Empty) {
                follower.produce();
            }
            (follower.producer, follower.sent)
        });
        stopping.stop();
        let process = Process::start(others.command(at, settings));
        process.says("is ready");
        stop.send(()).expect("the load is running");
        *sent = Some(load.join().expect("all records are acknowledged"));
        process
    });
    let port = cluster.slots[at].client_port;
    cluster.slots[at].broker = Some(Broker::that_runs(process, port));
    cluster.assert_replicas_equal("t", 0);
}

#[test]
fn encryption_is_enabled_and_the_secret_replaced_while_records_are_produced() {
    let mut cluster = Cluster::start();
    cluster.create_topic("t", 1);
    let both = format!("{},{}", OTHER_SECRET.1, SECRET.1);
    let rounds: [&[(&str, &str)]; 4] = [
        &[SECRET, ("klamm.peer.security", "accept")],
        &[SECRET],
        &[(SECRET.0, &both)],
        &[OTHER_SECRET],
    ];
    let mut sent = None;
    for settings in rounds {
        for at in 0..3 {
            restart_under_load(&mut cluster, at, settings, &mut sent);
        }
    }
    let (_, sent) = sent.expect("records were produced");
    assert_eq!(cluster.values("t", 0), numbers(sent));
}

#[test]
fn new_brokers_without_the_secret_are_refused_and_all_logs_say_why() {
    let cluster = Cluster::start_with(&[SECRET]);
    let check = |settings: &[(&str, &str)], reason: &str| {
        let dir = TempDir::new();
        let joining = [
            ("klamm.seed.brokers", cluster.seeds.as_str()),
            ("klamm.peer.listener", "127.0.0.1:0"),
        ];
        let refused = Process::start(serve(&dir, &[&joining, settings].concat()));
        let line = refused.says(reason);
        assert!(
            line.contains("WARN") && line.contains("127.0.0.1:"),
            "{line}"
        );
        for at in 0..3 {
            let line = cluster.broker(at).says(reason);
            assert!(line.contains("rejected a connection"), "{line}");
        }
    };
    check(&[], UNENCRYPTED);
    check(&[OTHER_SECRET], DIFFERENT);
    cluster.create_topic("t", 1);
}

#[test]
fn a_broker_that_lost_the_secret_waits_until_it_has_it_again() {
    let mut cluster = Cluster::start_with(&[SECRET]);
    cluster.create_topic("t", 1);
    Follower::new(&cluster, "t").produce();
    cluster.stop(1);
    let wrong = Process::start(cluster.command(1, &[OTHER_SECRET]));
    wrong.says(DIFFERENT);
    drop(wrong);
    cluster.start_one(1);
    cluster.assert_replicas_equal("t", 0);
}
