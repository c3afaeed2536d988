//! Operates a cluster: runs `klamm cluster`, and watches the status at the admin ports.

use std::collections::BTreeSet;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::client::{Client, socket_to};
use crate::cluster::bed::{Bed, Disks, Setup};
use crate::cluster::clients::own::now_us;
use crate::cluster::run::await_records;
use crate::http::ask_over;
use crate::process::{binary, command};
use crate::support::{LIMIT, eventually};

/// Time limit for a change of the cluster, including its copies.
const CHANGE_LIMIT: Duration = Duration::from_secs(120);
/// The pause between two requests for the status. Each makes all brokers report.
const PAUSE: Duration = Duration::from_millis(20);
/// The exit code of a command that may be repeated: no response, or no controller.
const NO_ANSWER: i32 = 3;

/// Settings of clusters whose brokers come and go.
pub(crate) const SETTINGS: &[(&str, &str)] = &[
    // The default gives clients 12 s to reconnect. Ours need 0.2 s.
    ("klamm.leader.restore.delay.ms", "1000"),
];

/// Starts brokers whose partitions have three replicas, on some of the hosts.
pub(crate) fn start(brokers: usize, hosts: usize, disks: Disks) -> Bed {
    let bed = Bed::set_up(&Setup {
        brokers,
        hosts,
        replication_factor: 3,
        disks,
        binary: binary(),
        settings: SETTINGS,
    });
    if disks == Disks::Shared {
        ignore_disk_usage(&bed);
    }
    bed
}

/// Lets replicas move even if other programs have used up most of this machine's disk.
pub(crate) fn ignore_disk_usage(bed: &Bed) {
    set(bed, "klamm.balance.disk.percent", "100");
}

/// Changes a setting of all brokers.
pub(crate) fn set(bed: &Bed, name: &str, value: &str) {
    const BROKER: i8 = 4;
    eventually(&format!("{name} is set to {value}"), || {
        let mut client = Client::try_connect_to(bed.bootstrap()[active(bed)[0]], LIMIT).ok()?;
        // The broker closes the connection if the controller changes before it has responded.
        let code = client.try_alter(BROKER, "", name, Some(value)).ok()?;
        (code == 0).then_some(())
    });
}

/// Prints a step of a test, with the time in the unit of the clients' waits.
pub(crate) fn note(step: &str) {
    println!("{} {step}", now_us());
}

fn active(bed: &Bed) -> Vec<usize> {
    let members = bed.members().into_iter();
    members.filter(|at| bed.is_active(*at)).collect()
}

/// A run of `klamm cluster`.
pub(crate) struct Operation {
    words: String,
    child: Child,
}

impl Operation {
    /// Starts `klamm cluster` with these words. It may ask any broker that is running.
    pub(crate) fn start(bed: &Bed, words: &str) -> Self {
        Self::at(bed, &active(bed), words)
    }

    /// Like [`Operation::start`], with the admin ports of these hosts.
    pub(crate) fn at(bed: &Bed, hosts: &[usize], words: &str) -> Self {
        note(&format!("klamm cluster {words}"));
        let ports: Vec<_> = hosts.iter().map(|at| bed.admin(*at).to_string()).collect();
        let mut klamm = command(binary());
        klamm.args(["cluster", "--admin", &ports.join(",")]);
        klamm.args(words.split(' '));
        klamm.stdin(Stdio::null()).stdout(Stdio::null());
        let child = klamm.stderr(Stdio::piped()).spawn();
        Self {
            words: words.to_owned(),
            child: child.expect("the program can be started"),
        }
    }

    /// Waits for the end. Returns the exit code, and the command with what it said.
    fn end(self) -> (Option<i32>, String) {
        let output = self.child.wait_with_output().expect("it is our child");
        let said = String::from_utf8_lossy(&output.stderr);
        let said = format!("klamm cluster {}: {said}", self.words);
        (output.status.code(), said)
    }

    /// Waits for the end, and panics unless the command has succeeded.
    pub(crate) fn succeeds(self, bed: &Bed) {
        let (code, said) = self.end();
        assert_eq!(code, Some(0), "{said}\n{:#}", status(bed));
    }

    /// Waits for the end, and panics if the command has succeeded.
    pub(crate) fn fails(self) {
        let (code, said) = self.end();
        assert_ne!(code, Some(0), "{said}");
    }
}

/// The option that makes a command wait for its work, within the time limit.
pub(crate) fn waiting() -> String {
    format!("--wait {}s", CHANGE_LIMIT.as_secs())
}

/// Runs a command until it gets an answer, as a script would.
fn answer(bed: &Bed, words: &str) -> (Option<i32>, String) {
    let deadline = Instant::now() + LIMIT;
    loop {
        let (code, said) = Operation::start(bed, words).end();
        if code != Some(NO_ANSWER) || Instant::now() > deadline {
            return (code, said);
        }
        println!("  {}", said.trim_end());
        std::thread::sleep(10 * PAUSE);
    }
}

/// Runs a command that must succeed.
pub(crate) fn operate(bed: &Bed, words: &str) {
    let (code, said) = answer(bed, words);
    assert_eq!(code, Some(0), "{said}\n{:#}", status(bed));
}

/// Runs a command that must be rejected, with this text in the reason.
pub(crate) fn assert_rejected(bed: &Bed, words: &str, reason: &str) {
    let (code, said) = answer(bed, words);
    assert_eq!(code, Some(1), "{said}");
    let (_, reasons) = said.split_once(": ").expect("the command comes first");
    assert!(reasons.contains(reason), "{said}");
}

/// Waits until the broker on a host has been removed and has exited, and empties its disk.
pub(crate) fn await_removal(bed: &mut Bed, at: usize) {
    let id = bed.id(at);
    await_status(bed, &format!("broker {id} is removed"), |status| {
        broker(status, id).is_null()
    });
    let log = bed.await_rejection(at);
    assert!(log.contains("has been removed"), "{log}");
    bed.wipe(at);
}

/// `GET /cluster` at one broker; `None` if it does not answer.
fn status_at(bed: &Bed, at: usize) -> Option<Value> {
    let socket = socket_to(bed.admin(at), LIMIT).ok()?;
    let answer = ask_over(socket, ("GET", "/cluster", ""), "")?;
    (answer.status == 200).then(|| serde_json::from_str(&answer.body).expect("it is JSON"))
}

/// The status according to the first broker that answers; null if none does.
pub(crate) fn status(bed: &Bed) -> Value {
    let mut hosts = active(bed).into_iter();
    hosts.find_map(|at| status_at(bed, at)).unwrap_or_default()
}

/// A broker in a status; null if it is not listed.
pub(crate) fn broker(status: &Value, id: i64) -> &Value {
    let mut brokers = items(&status["brokers"]).iter();
    let found = brokers.find(|broker| broker["broker"] == id);
    found.unwrap_or(&Value::Null)
}

/// The items of a JSON array.
pub(crate) fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

/// Waits for a status that meets a condition, and returns it.
pub(crate) fn await_status(bed: &Bed, what: &str, is_met: impl Fn(&Value) -> bool) -> Value {
    await_answer(what, || status(bed), is_met)
}

/// Waits until each running broker has returned a status that meets a condition. Returns the last.
pub(crate) fn await_everywhere(bed: &Bed, what: &str, is_met: impl Fn(&Value) -> bool) -> Value {
    let mut last = Value::Null;
    for at in active(bed) {
        let what = format!("host {at} says: {what}");
        last = await_answer(&what, || status_at(bed, at).unwrap_or_default(), &is_met);
    }
    last
}

fn await_answer(what: &str, ask: impl Fn() -> Value, is_met: impl Fn(&Value) -> bool) -> Value {
    let deadline = Instant::now() + CHANGE_LIMIT;
    loop {
        let status = ask();
        if !status.is_null() && is_met(&status) {
            return status;
        }
        let is_in_time = Instant::now() < deadline;
        assert!(
            is_in_time,
            "not within {CHANGE_LIMIT:?}: {what}\n{status:#}"
        );
        std::thread::sleep(PAUSE);
    }
}

/// Waits until every broker says that the cluster is healthy, consists of exactly its members, has
/// three voters and moves nothing, and until records flow. Returns the last status.
pub(crate) fn settle(bed: &Bed) -> Value {
    let members: BTreeSet<_> = bed.members().into_iter().map(|at| bed.id(at)).collect();
    let is_settled = |status: &Value| {
        let listed = items(&status["brokers"]).iter();
        let listed: BTreeSet<_> = listed
            .filter_map(|broker| broker["broker"].as_i64())
            .collect();
        status["well"] == true
            && listed == members
            && items(&status["votes"]["reached"]).len() == 3
            && status["balancing"] == false
            && status["moves"]["replicas_left"] == 0
    };
    let status = await_everywhere(
        bed,
        &format!("brokers {members:?} have settled"),
        is_settled,
    );
    await_records(bed);
    status
}
