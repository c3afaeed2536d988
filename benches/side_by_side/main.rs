//! The comparison of Klamm and Apache Kafka: alternating measurements on the same machine with the
//! same client.
//!
//! Measurements with one broker:
//! - end-to-end latency at fixed rates: each message contains the time at which it was *due*, so a
//!   stalled broker cannot hide its delay;
//! - CPU time per message;
//! - the time from a cold start to the first acknowledged record;
//! - highest throughput with Kafka's own tools;
//! - memory: idle, with many partitions, and with many connections;
//! - a large log, a compaction, and a reader that catches up;
//! - transactions, also with three brokers;
//! - consumer groups and share groups;
//! - the ports for devices, and push delivery;
//! - growth of costs with the number of partitions and groups, and with the history of the metadata.
//!
//! Measurements with three brokers:
//! - latency with three replicas;
//! - CPU time per MiB with TLS and three readers, and the data plane's share of it;
//! - effects on clients when a leader is killed;
//! - costs of unused partitions;
//! - effects on a load while 5 GiB are moved, and while a fourth broker is drained.
//!
//! All brokers use their default settings except for ports, folders, the number of partitions and,
//! with three brokers, the heap size.
//!
//! It does not measure networks or other clients. On a shared virtual machine, only the ratio of
//! two brokers that were measured alternately is meaningful.
//!
//! The [`floor`] does the minimal work for transporting the same bytes. Its results are given
//! beside those of the brokers.
//!
//! Start with [`plan`], which lists the measurements. [`cluster`] starts the brokers of a
//! [`contestant`], [`watcher`] reads their metadata, [`machine`] reads the kernel's
//! counters, and [`report`] collects the results for a table, the [`chart`]s and the [`readme`].
#![forbid(unsafe_code)]
#![expect(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "a command for people: it prints, measures time, starts processes and reads files"
)]

mod admin;
mod arguments;
mod bulk;
mod chart;
mod cluster;
mod compaction;
mod connection;
mod console;
mod contestant;
mod devices;
mod draining;
mod failover;
mod filling;
mod floor;
mod groups;
mod growth;
mod handshakes;
mod highest_rate;
mod history;
mod idle;
mod large_log;
mod latency;
mod machine;
mod moving;
mod permissions;
mod plan;
mod reading;
mod readme;
mod reassigning;
mod replicated;
mod report;
mod scale;
mod start;
mod statistics;
mod throughput;
mod tls;
mod transactions;
mod watcher;

use std::process::ExitCode;

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1).peekable();
    if arguments.next_if_eq(floor::ARGUMENT).is_some() {
        return ended(floor::serve(arguments).map_err(|error| error.to_string()));
    }
    if arguments.next_if_eq(handshakes::ARGUMENT).is_some() {
        let connected = handshakes::connect_repeatedly(arguments);
        return ended(connected.map(|connected| println!("{connected}")));
    }
    let plan = match arguments::parse(arguments) {
        Ok(plan) => plan,
        Err(problem) => {
            println!("{problem}");
            return ExitCode::from(2);
        }
    };
    if let Err(problem) = machine::ask_for_precise_timers() {
        println!("timers are not precise: {problem}");
    }
    ended(plan.run())
}

fn ended(result: Result<(), String>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => {
            println!("{problem}");
            ExitCode::FAILURE
        }
    }
}
