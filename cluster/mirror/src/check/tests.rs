//! The verdict for each difference.

use super::*;

fn settings(own: &[(&str, &str)]) -> SourceSettings {
    SourceSettings {
        values: own
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect(),
        own: own.iter().map(|(name, _)| (*name).to_owned()).collect(),
    }
}

/// The findings that are not `ok`, for a plain cluster after a change.
fn check(change: impl FnOnce(&mut Survey)) -> Vec<(Verdict, String)> {
    let topic = TopicSurvey {
        name: "orders".to_owned(),
        replicas: 3,
        operations: Some(-1),
        settings: Ok(settings(&[("retention.ms", "60000")])),
        has_old_format: Ok(false),
        bytes: Ok(1 << 20),
        rate: Ok(5.0),
        hanging: Ok(Vec::new()),
    };
    let mut survey = Survey {
        brokers: vec![("a:9092".to_owned(), Ok(()))],
        can_fence: true,
        broker_settings: Ok(settings(&[("sasl.enabled.mechanisms", "GSSAPI"), ("listeners", "A://:1"), ("listener.security.protocol.map", "A:SSL,B:SASL_SSL")])),
        topics: vec![topic],
        groups: Ok(Vec::new()),
        transactional_ids: Ok(Vec::new()),
        acls: Ok(Vec::new()),
        users: Ok(0),
        quotas: Ok(Vec::new()),
        metrics: Some("requests{request=\"Produce\",version=\"9\",} 5.0\nrequests{request=\"Produce\",version=\"1\"} 0\n".to_owned()),
    };
    change(&mut survey);
    let all = findings(&survey)
        .into_iter()
        .filter(|finding| finding.verdict != Verdict::Ok);
    all.inspect(|finding| assert!(!finding.remedy.is_empty()))
        .map(|finding| (finding.verdict, finding.finding))
        .collect()
}

#[track_caller]
fn assert_finds(verdict: Verdict, part: &str, change: impl FnOnce(&mut Survey)) {
    let found = check(change);
    assert!(
        matches!(&found[..], [(one, text)] if *one == verdict && text.contains(part)),
        "{found:?}"
    );
}

#[test]
fn a_plain_cluster_has_no_findings() {
    assert_eq!(check(|_| ()), []);
}

#[test]
fn each_difference_has_one_finding() {
    use Verdict::{Blocks, Differs, Unknown};
    assert_finds(Blocks, "a:9092 cannot be used", |survey| {
        survey.brokers[0].1 = Err("down".to_owned())
    });
    assert_finds(Differs, "two replicas", |survey| {
        survey.topics[0].replicas = 2
    });
    assert_finds(Differs, "cannot be forwarded", |survey| {
        survey.topics[0].operations = Some(!(1 << 4))
    });
    assert_finds(Differs, "refuses segment.bytes=100", |survey| {
        survey.topics[0].settings = Ok(settings(&[("segment.bytes", "100")]))
    });
    assert_finds(Differs, "no setting confluent.x", |survey| {
        survey.topics[0].settings = Ok(settings(&[("confluent.x", "1")]))
    });
    assert_finds(Differs, "retention.ms would delete", |survey| {
        survey.topics[0].bytes = Ok(1 << 40)
    });
    assert_finds(Blocks, "has been open", |survey| {
        survey.topics[0].hanging = Ok(vec![0])
    });
    assert_finds(Differs, "GSSAPI", |survey| {
        survey.broker_settings = Ok(settings(&[("sasl.enabled.mechanisms", "PLAIN,GSSAPI")]))
    });
    assert_finds(Unknown, "ACLs could not be read: denied", |survey| {
        survey.acls = Err("denied".to_owned())
    });
    assert_finds(Unknown, "versions of clients", |survey| {
        survey.metrics = None
    });
    assert_finds(Blocks, "Fetch v3", |survey| {
        survey.metrics = Some("r{version=\"3\", request=\"FetchConsumer\"} 1e3 17".to_owned())
    });
    assert_finds(Blocks, "also other, which is not selected", |survey| {
        let side = GroupSide {
            assigned: ["orders", "other"].map(str::to_owned).into(),
            ..GroupSide::default()
        };
        survey.groups = Ok(vec![GroupSurvey {
            id: "g".to_owned(),
            kind: String::new(),
            protocol: String::new(),
            side: Ok(side),
        }]);
    });
}
