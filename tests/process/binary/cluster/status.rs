//! What status, health checks, metrics and logs say about a cluster in trouble.

use rustix::process::Signal;

use super::Cluster;
use super::metrics::{becomes, of_one};
use crate::binary::admin_port::scrape;
use crate::binary::commands::did;
use crate::support::eventually;

const SOON: (&str, &str) = ("klamm.leader.restore.delay.ms", "0");

#[test]
fn an_outage_is_one_error_and_status_explains_it_without_a_controller() {
    let mut cluster = Cluster::start_with(&[SOON]);
    cluster.create_topic("t", 20);
    cluster.await_health(0);
    becomes(&cluster, "klamm_metadata_has_majority", 3);
    let mut lost = [cluster.id_of(1), cluster.id_of(2)];
    lost.sort_unstable();
    let advice = format!("start brokers {} and {}", lost[0], lost[1]);
    let before = cluster.broker(0).process.lines_without_stalls().len();
    cluster.kill(1);
    cluster.kill(2);
    for text in ["20 partitions have no leader", "the metadata cannot change"] {
        let line = cluster.broker(0).says(text);
        assert!(line.contains("ERROR") && line.contains(&advice), "{line}");
    }
    let status = cluster.out(0, "cluster status");
    for text in [
        "1 of 3 brokers reached",
        "metadata: 1 of 3 votes",
        "! 20 partitions have no leader",
    ] {
        assert!(status.contains(text), "{status}");
    }
    did(&mut cluster.klamm(0, "cluster health")).refused(3, &[&advice]);
    assert_eq!(of_one(&cluster, 0, "klamm_metadata_has_majority"), 0);
    // Supervisors restart a broker that fails this check, which would not help here.
    cluster.out(0, "cluster health --self");
    let lines = &cluster.broker(0).process.lines_without_stalls()[before..];
    assert_eq!(
        lines.len(),
        5,
        "one for each broker, one for each outage, one for readiness: {lines:#?}"
    );

    cluster.start_one(1);
    cluster.broker(0).says("all partitions have leaders again");
    cluster.broker(0).says("the metadata can change again");
}

#[test]
fn a_broker_may_stop_only_while_the_others_are_in_sync() {
    let mut cluster = Cluster::start_with(&[SOON]);
    cluster.create_topic("t", 2);
    let check = "cluster health --before-stop self";
    cluster.out(0, &format!("{check} --wait 30s"));
    cluster.stop(1);
    let reasons = [
        "the metadata would lose its majority",
        "too few replicas in sync (t-0 and t-1)",
    ];
    cluster.run(0, check).refused(1, &reasons);
    cluster.start_one_with(1, &[("klamm.leader.restore.delay.ms", "600000")]);
    cluster.out(0, &format!("{check} --wait 30s"));
    cluster
        .run(1, "cluster health --self")
        .refused(1, &["has just started"]);
    cluster.create_topic_on("alone", &[0]);
    eventually("the partition is named", || {
        cluster
            .run(0, check)
            .err
            .contains("alone-0 would pause")
            .then_some(())
    });
    cluster.out(0, &format!("{check} --accept-pause --wait 30s"));
}

#[test]
fn of_brokers_that_reserve_their_stop_at_once_only_one_may_stop() {
    let cluster = Cluster::start_with(&[SOON]);
    cluster.create_topic("t", 2);
    let check = "cluster health --before-stop self";
    for at in 0..3 {
        cluster.out(at, &format!("{check} --wait 30s"));
    }
    let other = cluster.run(0, "cluster health --before-stop 1 --reserve");
    other.refused(2, &["needs --before-stop self"]);

    let reserve = format!("{check} --reserve");
    let passed = eventually("a broker may stop", || {
        let commands = [0, 1, 2].map(|at| cluster.klamm(at, &reserve));
        let asking = commands.map(|mut command| std::thread::spawn(move || did(&mut command)));
        let codes = asking.map(|thread| thread.join().expect("the command runs").code);
        let passed = Vec::from_iter((0..3).filter(|at| codes[*at] == 0));
        (!passed.is_empty()).then_some(passed)
    });
    let [first] = passed[..] else {
        panic!("the brokers in {passed:?} may all stop");
    };
    let stopping = format!("broker {} is stopping", cluster.id_of(first));
    cluster.run((first + 1) % 3, check).refused(1, &[&stopping]);
    cluster.out(first, &format!("{reserve} --wait 30s"));
}

#[test]
fn nothing_is_healthy_or_planned_while_a_broker_does_not_report() {
    let cluster = Cluster::start_with(&[SOON]);
    cluster.create_topic("t", 1);
    cluster.await_health(0);
    let id = cluster.id_of(1);
    cluster.broker(1).process.signal(Signal::STOP);
    // The broker counts as away after a few seconds, and as silent until then.
    let status = cluster.json(0, "cluster status");
    let broker = &status["brokers"][id as usize - 1];
    assert!(
        broker["state"] == "silent" || broker["state"] == "away",
        "{broker}"
    );
    assert!(
        broker["bytes"].is_null() && status["well"] == false,
        "{status}"
    );
    assert_ne!(did(&mut cluster.klamm(0, "cluster balance")).code, 0);
    cluster.broker(1).process.signal(Signal::CONT);
    cluster.await_health(0);
}

#[test]
fn the_coordinator_reports_the_lag_of_a_group_across_brokers() {
    let cluster = Cluster::start_with(&[SOON]);
    cluster.create_topic("t", 3);
    let batch = crate::requests::batch(&[b"0", b"1"]);
    for partition in 0..3 {
        let request = crate::requests::produce_request("t", partition, -1, &batch);
        let mut client = cluster.client(cluster.leader("t", partition));
        client.send_produce(&request).expect("it is sent");
        assert_eq!(client.receive_produced().expect("an answer"), Ok(0));
    }
    cluster.out(0, r#"group reset a"b --topic t --to beginning --execute"#);
    eventually("one broker reports the lag", || {
        let series = r#"klamm_group_lag_records{group="a\"b",topic="t"}"#;
        let lags = (0..3).filter_map(|at| scrape(cluster.admin_port(at)).remove(series));
        (lags.collect::<Vec<_>>() == [6.0]).then_some(())
    });
}

#[test]
fn a_reassignment_that_waits_is_counted_and_explained() {
    let mut cluster = super::moves::four();
    cluster.create_topic_on("t", &[0]);
    cluster.kill(3);
    let target = [cluster.id_of(0), 4];
    assert_eq!(
        super::moves::reassign(&mut cluster.client(0), "t", Some(&target)),
        0
    );
    eventually("the controller counts the time", || {
        let metrics = (0..3).map(|at| scrape(cluster.admin_port(at)));
        let mut metrics = metrics.filter(|all| all[r#"klamm_moves{state="running"}"#] == 1.0);
        metrics.find(|all| all["klamm_move_stuck_seconds"] > 0.0)
    });
    assert_eq!(
        cluster.json(1, "reassign list")["waits_because"],
        "broker 4 is away"
    );
    cluster.out(1, "reassign cancel t");
    becomes(&cluster, "klamm_moves", 0);
    assert_eq!(
        super::moves::replicas(&mut cluster.client(0), "t"),
        target[..1]
    );
}
