//! Definitions in the metadata that this version cannot read are reported, and never replaced.

use klamm_metadata::{MetadataRecord, PushImage};
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{Principal, RecordBatch};

use super::commands::did;
use super::lost_cluster::{archive_orders, command_for, start};
use crate::broker::{Broker, read};
use crate::requests::now;
use crate::support::{TempDir, eventually};

/// Starts a broker whose metadata ends with this record, as if another version had written it.
fn start_with(dir: &TempDir, archive: &TempDir, record: &MetadataRecord) -> Broker {
    let url = format!("dir:{}", archive.path().display());
    let broker = start(dir, &url, &[]);
    archive_orders(&broker, archive.path());
    broker.kill();
    let path = dir
        .data()
        .join("__cluster_metadata-0/00000000000000000000.log");
    let mut log = read(&path);
    let mut rest = bytes::Bytes::from(log.clone());
    let batches = std::iter::from_fn(|| RecordBatch::parse(&mut rest).ok());
    let last = batches.last().expect("the metadata has batches");
    let mut builder = BatchBuilder::new();
    builder.append(now(), None, Some(&record.encode()), &[]);
    let mut batch = builder.build();
    batch.stamp(last.next_offset(), last.header().leader_epoch());
    log.extend(batch.as_slices().concat());
    std::fs::write(&path, log).expect("it can be written");
    start(dir, &url, &[])
}

/// Runs a command, and returns whether it succeeded, and whether it named the problem.
fn run(broker: &Broker, line: &str) -> Outcome {
    let words: Vec<_> = line.split(' ').collect();
    let result = did(&mut command_for(broker, &words));
    Outcome {
        succeeds: result.code == 0,
        names_problem: (result.out + &result.err).contains("definition cannot be read"),
    }
}

#[derive(Debug, PartialEq)]
struct Outcome {
    succeeds: bool,
    names_problem: bool,
}

const REFUSED: Outcome = Outcome {
    succeeds: false,
    names_problem: true,
};

#[test]
fn an_unreadable_mirror_is_reported_and_saved_but_not_edited() {
    let dir = TempDir::new();
    let archive = TempDir::new();
    let record = MetadataRecord::Mirror {
        name: "old".to_owned(),
        definition: Some(r#"{"topics":{"glob":"pay*"},"sealed":"c2VjcmV0"}"#.to_owned()),
    };
    let broker = start_with(&dir, &archive, &record);
    eventually("the status names the problem", || {
        run(&broker, "mirror status old")
            .names_problem
            .then_some(())
    });
    assert_eq!(run(&broker, "mirror pause old"), REFUSED);
    assert_eq!(run(&broker, "mirror set old --topics orders"), REFUSED);
    let saved = eventually("the archive has the mirror", || {
        let saved = std::fs::read_to_string(archive.join("cluster/topics.json")).ok()?;
        saved.contains("pay*").then_some(saved)
    });
    assert!(!saved.contains("c2VjcmV0"), "{saved}");
    assert!(run(&broker, "mirror delete old").succeeds);
}

#[test]
fn an_unreadable_subscription_is_reported_but_not_edited() {
    let dir = TempDir::new();
    let archive = TempDir::new();
    let record = MetadataRecord::Push {
        name: "billing".to_owned(),
        push: Some(PushImage {
            definition: r#"{"secret":["whsec_a","whsec_b"]}"#.to_owned(),
            user: Principal::user("alice"),
            pause: None,
        }),
    };
    let broker = start_with(&dir, &archive, &record);
    assert!(run(&broker, "push status billing").names_problem);
    assert_eq!(run(&broker, "push rotate billing"), REFUSED);
    assert!(run(&broker, "push pause billing").succeeds);
    assert!(run(&broker, "push status billing").names_problem);
    assert!(run(&broker, "push delete billing").succeeds);
}
