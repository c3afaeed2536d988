//! Changes which hosts have a broker, which disk it uses, and which binary it runs.

use std::path::Path;
use std::process::Command;

use super::{Bed, Disks, Host};
use crate::broker::REJECTED;
use crate::support::LIMIT;

impl Bed {
    /// The hosts with a broker of the cluster, whether it runs or not.
    pub(crate) fn members(&self) -> Vec<usize> {
        let hosts = 0..self.size();
        hosts.filter(|at| self.hosts[*at].is_member).collect()
    }

    /// The hosts without a broker.
    pub(crate) fn spares(&self) -> Vec<usize> {
        let hosts = 0..self.size();
        hosts.filter(|at| !self.hosts[*at].is_member).collect()
    }

    /// The id that the cluster has given to the broker on a host.
    pub(crate) fn id(&self, at: usize) -> i64 {
        let text = std::fs::read_to_string(self.data(at).join("meta.properties"));
        let text = text.expect("the broker has been ready");
        let id = text.lines().find_map(|line| line.strip_prefix("node.id="));
        id.and_then(|id| id.parse().ok()).expect("it has an id")
    }

    /// The host of the broker with this id.
    pub(crate) fn host_of(&self, id: i64) -> Option<usize> {
        self.members().into_iter().find(|at| self.id(*at) == id)
    }

    /// Starts a broker on a spare host, with the disk that is there, and waits until it is ready.
    pub(crate) fn join(&mut self, at: usize) {
        self.hosts[at].is_member = true;
        self.launch(at);
        self.process(at).says("is ready");
    }

    /// Kills a broker and gives it up. Its host becomes a spare one, and keeps the disk.
    pub(crate) fn abandon(&mut self, at: usize) {
        self.kill(at);
        self.hosts[at].is_member = false;
    }

    /// Waits until a broker has exited because the cluster does not want it, and returns its log.
    /// Its host becomes a spare one, and keeps the disk.
    pub(crate) fn await_rejection(&mut self, at: usize) -> String {
        let (code, log) = self.await_exit(at, LIMIT);
        assert_eq!(code, Some(REJECTED), "{log}");
        self.hosts[at].is_member = false;
        log
    }

    /// Gives a spare host an empty disk.
    pub(crate) fn wipe(&mut self, at: usize) {
        assert!(!self.hosts[at].is_member, "host {at} is not spare");
        let disks = match self.hosts[at].disk {
            Some(_) => Disks::Own,
            None => Disks::Shared,
        };
        self.hosts[at] = Host::new(disks);
    }

    /// Exchanges the disks of two spare hosts.
    pub(crate) fn swap_disks(&mut self, one: usize, other: usize) {
        assert!(!self.hosts[one].is_member && !self.hosts[other].is_member);
        self.hosts.swap(one, other);
    }

    /// Copies the data of a running broker to a spare host, like a snapshot of its volume.
    pub(crate) fn copy_disk(&mut self, from: usize, to: usize) {
        self.wipe(to);
        // A snapshot shows one moment, but `cp` takes a while.
        self.pause(from);
        let mut copy = Command::new("cp");
        copy.args(["--archive", "--no-target-directory"]);
        let status = copy.arg(self.data(from)).arg(self.data(to)).status();
        self.resume();
        assert!(status.expect("cp can be started").success());
    }

    /// Chooses the binary for the next start of a broker.
    pub(crate) fn install(&mut self, at: usize, binary: &Path) {
        binary.clone_into(&mut self.hosts[at].binary);
    }

    /// Names only the first hosts in `klamm.seed.brokers` of the brokers that start from now on.
    pub(crate) fn limit_seeds(&mut self, hosts: usize) {
        self.seeds = hosts;
    }
}
