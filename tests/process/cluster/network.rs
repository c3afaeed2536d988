//! A private network on this machine: one network namespace for each broker, one for the clients,
//! and one with the bridge between them. Nothing in the machine's own namespace is changed.
//!
//! Each namespace acts as a host with one address. nftables rules cut the connections between
//! hosts, and `tc` limits their bandwidth.

use std::fs::File;
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::needs;

/// The directory of named namespaces, as `ip netns` uses it.
const NAMES: &str = "/run/netns";
const PREFIX: &str = "klamm-faults";
/// Programs that are necessary to create the network.
const PROGRAMS: [&str; 4] = ["ip", "tc", "nft", "nsenter"];

/// The hosts of a test. The thread that creates the network joins the clients' namespace until it
/// drops the network.
pub(crate) struct Network {
    /// Common part of the namespaces' names.
    name: String,
    brokers: usize,
    /// The original namespace of the thread.
    home: File,
}

/// Skips the test unless this machine allows such a network.
pub(crate) fn require() {
    static OBSTACLE: LazyLock<Option<String>> = LazyLock::new(|| probe().err());
    needs::root();
    PROGRAMS.into_iter().for_each(needs::program);
    if let Some(obstacle) = &*OBSTACLE {
        needs::skip(&format!(
            "needs network namespaces with nftables: {obstacle}"
        ));
    }
}

fn probe() -> Result<(), String> {
    let probe = format!("{PREFIX}-{}-probe", std::process::id());
    try_run("ip", &["netns", "add", &probe])?;
    let flag = namespace_flag(&probe);
    let ruled = try_run("nsenter", &[&flag, "nft", "add table inet faults"]);
    run("ip", &["netns", "del", &probe]);
    ruled
}

impl Network {
    /// Creates hosts for this number of brokers, and moves the calling thread into the clients'
    /// namespace.
    pub(crate) fn new(brokers: usize) -> Self {
        remove_left_over();
        let home = File::open("/proc/thread-self/ns/net").expect("every thread has a network");
        let name = format!("{PREFIX}-{}", std::process::id());
        let network = Self {
            name,
            brokers,
            home,
        };
        network.make_bridge();
        for host in 0..=brokers {
            network.make_host(host);
        }
        network.enter();
        network
    }

    /// The address of a broker.
    pub(crate) fn address(&self, broker: usize) -> Ipv4Addr {
        assert!(broker < self.brokers, "there is no broker {broker}");
        address(broker)
    }

    /// Returns the words that, before a command, run it on a broker's host.
    pub(crate) fn at_broker(&self, broker: usize) -> [String; 2] {
        [
            "nsenter".to_owned(),
            namespace_flag(&self.namespace(broker)),
        ]
    }

    /// Moves the calling thread into the clients' namespace, with all processes that it starts
    /// later.
    pub(crate) fn enter(&self) {
        let path = Path::new(NAMES).join(self.namespace(self.brokers));
        move_to(&File::open(path).expect("the clients have a namespace"));
    }

    /// Drops all packets from one host to another.
    pub(crate) fn block(&self, from: usize, to: usize) {
        let from = address(from).to_string();
        self.rule(
            to,
            &format!("add rule inet faults input ip saddr {from} drop"),
        );
    }

    /// Drops all packets between two hosts, in both directions.
    pub(crate) fn part(&self, one: usize, other: usize) {
        self.block(one, other);
        self.block(other, one);
    }

    /// Simulates an unplugged cable: drops all packets from and to the host, so that nobody gets an
    /// error.
    pub(crate) fn unplug(&self, broker: usize) {
        self.rule(broker, "add rule inet faults input iifname != lo drop");
        self.rule(broker, "add rule inet faults output oifname != lo drop");
    }

    /// Limits what a broker sends to all other brokers together. Its clients are not affected.
    pub(crate) fn narrow(&self, broker: usize, megabits_per_second: u32) {
        /// The bytes that 1 Mbit/s carries in 50 ms, which is how long packets may be queued.
        const QUEUE_BYTES_PER_MEGABIT: u32 = 6_250;
        let name = self.namespace(broker);
        let queue_bytes = megabits_per_second * QUEUE_BYTES_PER_MEGABIT;
        // Larger packets would not fit into the queue.
        let small_packets = ["link", "set", "eth0", "gso_max_size", "8000"];
        run("ip", &[&["-n", &name], &small_packets[..]].concat());
        for change in [
            "qdisc add dev eth0 root handle 1: htb".to_owned(),
            format!(
                "class add dev eth0 parent 1: classid 1:1 htb rate {megabits_per_second}mbit quantum 1500"
            ),
            format!("qdisc add dev eth0 parent 1:1 bfifo limit {queue_bytes}"),
        ] {
            let words: Vec<_> = ["-n", &name].into_iter().chain(change.split(' ')).collect();
            run("tc", &words);
        }
        let clients = address(self.brokers);
        self.rule(
            broker,
            &format!("add rule inet faults output ip daddr != {clients} meta priority set 1:1"),
        );
    }

    /// Removes all rules, so that all hosts reach each other at full speed.
    pub(crate) fn heal(&self) {
        for broker in 0..self.brokers {
            self.rule(broker, "flush table inet faults");
            // Fails unless the link is narrow.
            let name = self.namespace(broker);
            let _ = try_run("tc", &["-n", &name, "qdisc", "del", "dev", "eth0", "root"]);
        }
    }

    fn make_bridge(&self) {
        let hub = self.hub();
        run("ip", &["netns", "add", &hub]);
        run(
            "ip",
            &["-n", &hub, "link", "add", "bridge", "type", "bridge"],
        );
        run("ip", &["-n", &hub, "link", "set", "bridge", "up"]);
    }

    /// Creates a host. Hosts of brokers are numbered from 0; the next number is the host of the
    /// clients.
    fn make_host(&self, host: usize) {
        let hub = self.hub();
        let name = self.namespace(host);
        let port = format!("port{host}");
        let cidr = format!("{}/24", address(host));
        run("ip", &["netns", "add", &name]);
        let pair = [
            "-n", &hub, "link", "add", &port, "type", "veth", "peer", "name", "eth0", "netns",
            &name,
        ];
        run("ip", &pair);
        run(
            "ip",
            &["-n", &hub, "link", "set", &port, "master", "bridge", "up"],
        );
        run("ip", &["-n", &name, "address", "add", &cidr, "dev", "eth0"]);
        for device in ["lo", "eth0"] {
            run("ip", &["-n", &name, "link", "set", device, "up"]);
        }
        self.rule(host, "add table inet faults");
        for hook in ["input", "output"] {
            let chain = format!(
                "add chain inet faults {hook} {{ type filter hook {hook} priority 0; policy accept; }}"
            );
            self.rule(host, &chain);
        }
    }

    fn rule(&self, host: usize, rule: &str) {
        run(
            "nsenter",
            &[&namespace_flag(&self.namespace(host)), "nft", rule],
        );
    }

    fn hub(&self) -> String {
        format!("{}-hub", self.name)
    }

    fn namespace(&self, host: usize) -> String {
        format!("{}-{host}", self.name)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        move_to(&self.home);
        for host in 0..=self.brokers {
            let _ = try_run("ip", &["netns", "del", &self.namespace(host)]);
        }
        let _ = try_run("ip", &["netns", "del", &self.hub()]);
    }
}

fn address(host: usize) -> Ipv4Addr {
    let last = u8::try_from(host + 1).expect("few hosts");
    Ipv4Addr::new(10, 77, 0, last)
}

fn namespace_flag(name: &str) -> String {
    format!("--net={NAMES}/{name}")
}

fn move_to(namespace: &File) {
    move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))
        .expect("the thread may go there");
}

/// Removes namespaces of killed test runs.
fn remove_left_over() {
    let names = std::fs::read_dir(NAMES).into_iter().flatten().flatten();
    for name in names {
        let name = name.file_name().to_string_lossy().into_owned();
        let rest = name
            .strip_prefix(PREFIX)
            .and_then(|rest| rest.strip_prefix('-'));
        let process = rest.and_then(|rest| rest.split('-').next());
        let runs = |process: &str| PathBuf::from("/proc").join(process).exists();
        if process.is_some_and(|process| !runs(process)) {
            let _ = try_run("ip", &["netns", "del", &name]);
        }
    }
}

fn run(program: &str, words: &[&str]) {
    try_run(program, words).unwrap_or_else(|problem| panic!("{program} {words:?}: {problem}"));
}

fn try_run(program: &str, words: &[&str]) -> Result<(), String> {
    let output = Command::new(program).args(words).output();
    let output = output.map_err(|error| error.to_string())?;
    match output.status.success() {
        true => Ok(()),
        false => Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
    }
}
