//! Runs `klamm cluster` and `klamm reassign` against the brokers of a test.

use std::process::Command;

use serde_json::Value;

use super::Cluster;
use crate::binary::commands::{CommandResult, did, limited};
use crate::requests::batch;
use crate::support::eventually;

impl Cluster {
    /// Prepares a command, given as one line, for a broker's ports.
    pub(super) fn klamm(&self, at: usize, line: &str) -> Command {
        let mut command = limited();
        command.args(line.split(' '));
        command.env("KLAMM_ADMIN", format!("127.0.0.1:{}", self.admin_port(at)));
        let port = self.slots[at].client_port;
        command.env("KLAMM_BOOTSTRAP", format!("127.0.0.1:{port}"));
        command
    }

    /// Runs a command, and repeats it while the cluster says that it cannot answer yet.
    pub(super) fn run(&self, at: usize, line: &str) -> CommandResult {
        eventually(line, || {
            Some(did(&mut self.klamm(at, line))).filter(|did| did.code != 3)
        })
    }

    /// Runs a command that must succeed, and returns its output.
    pub(super) fn out(&self, at: usize, line: &str) -> String {
        let did = self.run(at, line);
        assert_eq!(did.code, 0, "{line}: {}{}", did.out, did.err);
        did.out
    }

    pub(super) fn json(&self, at: usize, line: &str) -> Value {
        let out = self.out(at, &format!("{line} --output json"));
        serde_json::from_str(&out).unwrap_or_else(|error| panic!("{error}: {out}"))
    }

    /// Waits until the state of a broker, as another one sees it, has a value.
    pub(super) fn await_field(&self, at: usize, id: i32, field: &str, value: impl Into<Value>) {
        let value = value.into();
        eventually(&format!("{field} of broker {id} is {value}"), || {
            let state = self.json(at, &format!("cluster brokers {id}"));
            (state[field] == value).then_some(())
        });
    }

    pub(super) fn await_health(&self, at: usize) {
        self.out(at, "cluster health --wait 30s");
    }

    /// Appends records of half a megabyte to the first partition of a topic.
    pub(super) fn fill(&self, topic: &str, records: usize) {
        let large = batch(&[&vec![b'x'; 500_000]]);
        for _ in 0..records {
            eventually("the leader takes a record", || {
                self.client(self.leader(topic, 0))
                    .produce(topic, &large)
                    .ok()
            });
        }
    }
}
