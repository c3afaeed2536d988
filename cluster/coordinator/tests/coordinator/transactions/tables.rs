//! Tests every combination of a state and a request. `7/10` is the producer with id 7 and epoch 10.
//! New producer ids start at 1000.

use super::script::Session;

const FENCED: &str = "ProducerFenced";
const INVALID: &str = "InvalidTxnState";
const CONCURRENT: &str = "ConcurrentTransactions";
const UNKNOWN: &str = "InvalidProducerIdMapping";

/// The commands that lead to a state, then producers with the results of their requests to commit
/// and to abort.
type Row = (&'static str, [(&'static str, [&'static str; 2]); 3]);

#[test]
fn a_transaction_of_version_1_ends_with_the_same_epoch() {
    // A retry has the current epoch.
    let table: [Row; 6] = [
        (
            "given 7/10",
            [
                ("7/10", [INVALID, INVALID]),
                ("7/9", [FENCED, FENCED]),
                ("8/10", [UNKNOWN, UNKNOWN]),
            ],
        ),
        (
            "given 7/10; enlist p-0 as=7/10 v=1",
            [
                ("7/10", ["7/10 PrepareCommit", "7/10 PrepareAbort"]),
                ("7/9", [FENCED, FENCED]),
                ("8/10", [UNKNOWN, UNKNOWN]),
            ],
        ),
        (
            "given 7/10; enlist p-0 as=7/10 v=1; hold markers; commit as=7/10 v=1",
            [
                ("7/10", [CONCURRENT, INVALID]),
                ("7/9", [FENCED, FENCED]),
                ("8/10", [UNKNOWN, UNKNOWN]),
            ],
        ),
        (
            "given 7/10; enlist p-0 as=7/10 v=1; hold markers; abort as=7/10 v=1",
            [
                ("7/10", [INVALID, CONCURRENT]),
                ("7/9", [FENCED, FENCED]),
                ("8/10", [UNKNOWN, UNKNOWN]),
            ],
        ),
        (
            "given 7/10; enlist p-0 as=7/10 v=1; commit as=7/10 v=1",
            [
                ("7/10", ["7/10", INVALID]),
                ("7/9", [FENCED, FENCED]),
                ("8/10", [UNKNOWN, UNKNOWN]),
            ],
        ),
        (
            "given 7/10; enlist p-0 as=7/10 v=1; abort as=7/10 v=1",
            [
                ("7/10", [INVALID, "7/10"]),
                ("7/9", [FENCED, FENCED]),
                ("8/10", [UNKNOWN, UNKNOWN]),
            ],
        ),
    ];
    check_end(1, &table);
}

#[test]
fn a_transaction_of_version_2_ends_with_the_next_epoch() {
    // A retry has the previous epoch.
    let table: [Row; 6] = [
        (
            "given 7/10",
            [
                ("7/10", [INVALID, "7/11 PrepareAbort"]),
                ("7/9", [FENCED, FENCED]),
                ("8/10", [UNKNOWN, UNKNOWN]),
            ],
        ),
        (
            "given 7/10; enlist p-0 as=7/10",
            [
                ("7/10", ["7/11 PrepareCommit", "7/11 PrepareAbort"]),
                ("7/9", [FENCED, FENCED]),
                ("8/10", [UNKNOWN, UNKNOWN]),
            ],
        ),
        (
            "given 7/10; enlist p-0 as=7/10; hold markers; commit as=7/10",
            [
                ("7/11", [CONCURRENT, CONCURRENT]),
                ("7/10", ["7/11", INVALID]),
                ("7/9", [FENCED, FENCED]),
            ],
        ),
        (
            "given 7/10; enlist p-0 as=7/10; hold markers; abort as=7/10",
            [
                ("7/11", [CONCURRENT, CONCURRENT]),
                ("7/10", [INVALID, "7/11"]),
                ("7/9", [FENCED, FENCED]),
            ],
        ),
        (
            "given 7/10; enlist p-0 as=7/10; commit as=7/10",
            [
                ("7/11", [INVALID, "7/12 PrepareAbort"]),
                ("7/10", ["7/11", INVALID]),
                ("7/9", [FENCED, FENCED]),
            ],
        ),
        (
            "given 7/10; enlist p-0 as=7/10; abort as=7/10",
            [
                ("7/11", [INVALID, "7/12 PrepareAbort"]),
                ("7/10", [INVALID, "7/11"]),
                ("7/9", [FENCED, FENCED]),
            ],
        ),
    ];
    check_end(2, &table);
}

#[test]
fn a_transaction_with_the_last_epoch_ends_with_a_new_producer_id() {
    // A retry has the previous producer id.
    let table: [Row; 7] = [
        (
            "given 7/32766",
            [
                ("7/32766", [INVALID, "1000/0 PrepareAbort"]),
                ("7/32765", [FENCED, FENCED]),
                ("7/32767", [FENCED, FENCED]),
            ],
        ),
        (
            "given 7/32766; init as=7/32766",
            [
                ("1000/0", [INVALID, "1000/1 PrepareAbort"]),
                ("7/32766", [FENCED, FENCED]),
                ("7/32765", [UNKNOWN, UNKNOWN]),
            ],
        ),
        (
            "given 7/32766; enlist p-0 as=7/32766",
            [
                ("7/32766", ["1000/0 PrepareCommit", "1000/0 PrepareAbort"]),
                ("7/32765", [FENCED, FENCED]),
                ("7/32767", [FENCED, FENCED]),
            ],
        ),
        (
            "given 7/32766; enlist p-0 as=7/32766; hold markers; commit as=7/32766",
            [
                ("1000/0", [CONCURRENT, CONCURRENT]),
                ("7/32766", ["1000/0", INVALID]),
                ("7/32767", [FENCED, FENCED]),
            ],
        ),
        (
            "given 7/32766; enlist p-0 as=7/32766; hold markers; abort as=7/32766",
            [
                ("1000/0", [CONCURRENT, CONCURRENT]),
                ("7/32766", [INVALID, "1000/0"]),
                ("7/32767", [FENCED, FENCED]),
            ],
        ),
        (
            "given 7/32766; enlist p-0 as=7/32766; commit as=7/32766",
            [
                ("1000/0", [INVALID, "1000/1 PrepareAbort"]),
                ("7/32766", ["1000/0", INVALID]),
                ("7/32765", [UNKNOWN, UNKNOWN]),
            ],
        ),
        (
            "given 7/32766; enlist p-0 as=7/32766; abort as=7/32766",
            [
                ("1000/0", [INVALID, "1000/1 PrepareAbort"]),
                ("7/32766", [INVALID, "1000/0"]),
                ("7/32765", [UNKNOWN, UNKNOWN]),
            ],
        ),
    ];
    check_end(2, &table);
}

fn check_end(version: i32, table: &[Row]) {
    for (commands, requests) in table {
        for (producer, expected) in requests {
            for (request, expected) in ["commit", "abort"].into_iter().zip(expected) {
                let request = format!("{request} as={producer} v={version}");
                assert_eq!(
                    outcome(commands, &request),
                    *expected,
                    "{commands}; {request}"
                );
            }
        }
    }
}

#[test]
fn a_producer_is_initialized_in_every_state() {
    // The requests without and with a current producer id and epoch. "after the markers" means that
    // the request waited for them.
    let table: [(&str, &[(&str, &str)]); 14] = [
        // The id is unknown, or has expired.
        ("", &[("-", "1000/0"), ("7/10", "1000/0")]),
        (
            "given 7/10",
            &[
                ("-", "7/11"),
                ("7/10", "7/11"),
                ("7/9", FENCED),
                ("7/11", FENCED),
                ("8/10", FENCED),
            ],
        ),
        // The same producer continued with the next epoch, and may ask again.
        (
            "given 7/10; init as=7/10",
            &[
                ("-", "7/12"),
                ("7/11", "7/12"),
                ("7/10", "7/11"),
                ("7/9", FENCED),
            ],
        ),
        (
            "given 7/10; enlist p-0 as=7/10",
            &[
                ("-", "7/12 after the markers"),
                ("7/10", "7/11 after the markers"),
                ("7/9", FENCED),
                ("8/10", FENCED),
            ],
        ),
        (
            "given 7/10; enlist p-0 as=7/10 v=1; hold markers; commit as=7/10 v=1",
            &[
                ("-", "7/11 after the markers"),
                ("7/10", "7/11 after the markers"),
                ("7/9", FENCED),
            ],
        ),
        (
            "given 7/10; enlist p-0 as=7/10; hold markers; commit as=7/10",
            &[
                ("-", "7/12 after the markers"),
                ("7/11", "7/12 after the markers"),
                ("7/10", "7/11 after the markers"),
                ("7/9", FENCED),
            ],
        ),
        (
            "given 7/10; enlist p-0 as=7/10; hold markers; abort as=7/10",
            &[
                ("-", "7/12 after the markers"),
                ("7/11", "7/12 after the markers"),
                ("7/10", "7/11 after the markers"),
                ("7/9", FENCED),
            ],
        ),
        (
            "given 7/10; enlist p-0 as=7/10 v=1; commit as=7/10 v=1",
            &[("-", "7/11"), ("7/10", "7/11"), ("7/9", FENCED)],
        ),
        (
            "given 7/10; enlist p-0 as=7/10; commit as=7/10",
            &[
                ("-", "7/12"),
                ("7/11", "7/12"),
                ("7/10", "7/11"),
                ("7/9", FENCED),
            ],
        ),
        (
            "given 7/10; enlist p-0 as=7/10; abort as=7/10",
            &[
                ("-", "7/12"),
                ("7/11", "7/12"),
                ("7/10", "7/11"),
                ("7/9", FENCED),
            ],
        ),
        // The epochs are used up.
        (
            "given 7/32766",
            &[("-", "1000/0"), ("7/32766", "1000/0"), ("7/32765", FENCED)],
        ),
        (
            "given 7/32765; init as=7/32765",
            &[
                ("-", "1000/0"),
                ("7/32766", "1000/0"),
                ("7/32765", "7/32766"),
            ],
        ),
        (
            "given 7/32766; init as=7/32766",
            &[
                ("-", "1000/1"),
                ("1000/0", "1000/1"),
                ("7/32766", "1000/0"),
                ("7/32765", FENCED),
            ],
        ),
        (
            "given 7/32766; enlist p-0 as=7/32766",
            &[
                ("-", "1000/1 after the markers"),
                ("7/32766", "1000/0 after the markers"),
                ("7/32765", FENCED),
            ],
        ),
    ];
    for (commands, requests) in table {
        for (producer, expected) in requests {
            let request = match *producer {
                "-" => "init".to_owned(),
                producer => format!("init as={producer}"),
            };
            let actual = outcome(commands, &request);
            assert_eq!(actual, *expected, "{commands}; {request}");
        }
    }
}

/// The result of a request after some commands. For EndTxn, also the state that it caused.
fn outcome(commands: &str, request: &str) -> String {
    let mut session = Session::new();
    for command in commands.split("; ").filter(|command| !command.is_empty()) {
        session.run(command);
    }
    session.run("hold markers");
    let mut output = session.run(request);
    let result = |output: &[String]| {
        let reply = |line: &String| {
            Some(
                line.split_once("init: ")
                    .or(line.split_once("end: "))?
                    .1
                    .to_owned(),
            )
        };
        output.iter().find_map(reply)
    };
    if let Some(result) = result(&output) {
        let state = output
            .iter()
            .find_map(|line| line.strip_prefix("log: t Prepare"));
        let state = state.and_then(|state| state.split(' ').next());
        return state.map_or(result.clone(), |state| format!("{result} Prepare{state}"));
    }
    output = session.run("release");
    let result = result(&output).expect("the markers are written");
    format!("{result} after the markers")
}
