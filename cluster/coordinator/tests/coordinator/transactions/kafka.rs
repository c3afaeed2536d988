//! Compares whole logs with those of Apache Kafka 4.4.
//!
//! The values were written by Kafka's `TransactionLog.valueToBytes`, and the states come from its
//! `TransactionMetadata`: `prepareIncrementProducerEpoch`, `prepareProducerIdRotation`,
//! `prepareAddPartitions`, `prepareAbortOrCommit` and `prepareComplete`, each followed by
//! `completeTransitionTo`, with the producer ids and times below.

use super::script::Session;

#[test]
fn the_log_is_identical_to_that_of_kafka() {
    check(&[
        (
            "init",
            &[
                "000100000000000003e800000000ea6000000000018bcfe56800ffffffffffffffff01000800000000000003e8",
            ],
        ),
        ("advance 1ms", &[]),
        (
            "enlist p-0 as=1000/0",
            &[
                "000100000000000003e800000000ea60010202700200000000000000018bcfe568010000018bcfe5680102000800000000000003e802020002",
            ],
        ),
        ("advance 1ms", &[]),
        (
            "enlist q-0 as=1000/0",
            &[
                "000100000000000003e800000000ea600103027002000000000002710200000000000000018bcfe568020000018bcfe5680102000800000000000003e802020002",
            ],
        ),
        ("advance 1ms", &[]),
        ("hold markers", &[]),
        (
            "commit as=1000/0",
            &[
                "000100000000000003e800010000ea600203027002000000000002710200000000000000018bcfe568030000018bcfe5680102000800000000000003e802020002",
            ],
        ),
        ("advance 1ms", &[]),
        (
            "release",
            &[
                "000100000000000003e800010000ea6004010000018bcfe568040000018bcfe5680102000800000000000003e802020002",
            ],
        ),
        ("advance 1ms", &[]),
        (
            "abort as=1000/1",
            &[
                "000100000000000003e800020000ea6003010000018bcfe568050000018bcfe5680502000800000000000003e802020002",
                "000100000000000003e800020000ea6005010000018bcfe568050000018bcfe5680502000800000000000003e802020002",
            ],
        ),
        ("advance 1ms", &[]),
        (
            "enlist p-0 as=1000/2 v=1",
            &[
                "000100000000000003e800020000ea60010202700200000000000000018bcfe568060000018bcfe5680601000800000000000003e8",
            ],
        ),
        ("advance 1ms", &[]),
        (
            "abort as=1000/2 v=1",
            &[
                "000100000000000003e800020000ea60030202700200000000000000018bcfe568070000018bcfe5680601000800000000000003e8",
                "000100000000000003e800020000ea6005010000018bcfe568070000018bcfe5680601000800000000000003e8",
            ],
        ),
        ("advance 1ms", &[]),
        (
            "init",
            &[
                "000100000000000003e800030000ea6000000000018bcfe56808ffffffffffffffff01000800000000000003e8",
            ],
        ),
    ]);
}

#[test]
fn the_log_is_identical_when_epochs_are_used_up() {
    check(&[
        ("given 7/32766", &["*"]),
        (
            "enlist p-0 as=7/32766",
            &[
                "000100000000000000077ffe0000ea60010202700200000000000000018bcfe568000000018bcfe56800020008000000000000000702020002",
            ],
        ),
        ("advance 1ms", &[]),
        (
            "commit as=7/32766",
            &[
                "000100000000000000077fff0000ea60020202700200000000000000018bcfe568010000018bcfe568000300080000000000000007010800000000000003e802020002",
                "000100000000000003e800000000ea6004010000018bcfe568010000018bcfe56800020008000000000000000702020002",
            ],
        ),
        ("advance 1ms", &[]),
        (
            "enlist p-0 as=1000/0",
            &[
                "000100000000000003e800000000ea60010202700200000000000000018bcfe568020000018bcfe5680202000800000000000003e802020002",
            ],
        ),
        ("advance 1ms", &[]),
        (
            "init",
            &[
                "000100000000000003e800010000ea60030202700200000000000000018bcfe568030000018bcfe5680202000800000000000003e802020002",
                "000100000000000003e800010000ea6005010000018bcfe568030000018bcfe5680202000800000000000003e802020002",
                "000100000000000003e800020000ea6000000000018bcfe56803ffffffffffffffff02000800000000000003e802020002",
            ],
        ),
    ]);
    check(&[
        ("given 7/32766", &["*"]),
        ("advance 1ms", &[]),
        (
            "init",
            &[
                "000100000000000003e800000000ea6000000000018bcfe56801ffffffffffffffff0100080000000000000007",
            ],
        ),
    ]);
}

/// Runs commands, and compares the values that each one writes. `*` stands for any value.
fn check(commands: &[(&str, &[&str])]) {
    let mut session = Session::new();
    for (command, expected) in commands {
        let before = session.world.log.len();
        session.run(command);
        let written = session.world.log[before..].iter().map(|record| {
            let value = record.value.as_deref().unwrap_or_default();
            value
                .iter()
                .map(|byte| format!("{byte:02x}"))
                .collect::<String>()
        });
        let written: Vec<String> = written.collect();
        if *expected != ["*"] {
            assert_eq!(written, *expected, "{command}");
        }
    }
}
