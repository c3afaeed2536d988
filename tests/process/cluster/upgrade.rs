//! `cargo upgrade-test [COMMIT]`: upgrades a cluster from an earlier commit under load, downgrades
//! it, upgrades it again, and finalizes the upgrade.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::cluster::bed::{Bed, Disks, Setup};
use crate::cluster::clients::own::now_us;
use crate::cluster::clients::real::Programs;
use crate::cluster::history::History;
use crate::cluster::operator::{
    Operation, SETTINGS, assert_rejected, await_everywhere, await_removal, broker,
    ignore_disk_usage, note, operate, set, settle, waiting,
};
use crate::cluster::relay;
use crate::cluster::run::{Clients, TOPIC, await_records, run, run_with_large_log};
use crate::cluster::waits::Waits;
use crate::process::binary;
use crate::support::{LIMIT, TempDir, eventually, root};
use crate::topology::metadata;

/// The commits to upgrade from, unless another one is given: the first release, the last one without the relay, and the latest.
const RELEASED: [&str; 3] = ["1ce8539", "3625c78e", "e9dd85ba"];
/// The environment variable with a binary to use instead of building a commit.
const OLD_BINARY_NAME: &str = "KLAMM_OLD_BINARY";
/// The alias `upgrade-test` passes this name, followed by its own arguments.
const TEST_NAME: &str = "cluster::upgrade::an_upgrade_can_be_undone_until_it_is_finalized";
const BROKERS: usize = 3;

/// Runs only if it is asked for by name, because building another commit takes minutes.
#[test]
fn an_upgrade_can_be_undone_until_it_is_finalized() {
    let programs = Programs::install();
    let mut arguments = std::env::args().skip_while(|argument| argument != TEST_NAME);
    // All are built first, because a build would delay the clients of a running cluster.
    let old_binaries = match (std::env::var_os(OLD_BINARY_NAME), arguments.nth(1)) {
        (Some(path), _) => vec![PathBuf::from(path)],
        (None, Some(commit)) => vec![build(&commit)],
        (None, None) => RELEASED.map(build).to_vec(),
    };
    let clients = Clients::AndReal(&programs);
    let upgrades = old_binaries.iter().map(|old| upgrade_from(old, clients));
    let before_relay = old_binaries.iter().rfind(|old| !has_relay(old));
    let upgrades = upgrades.chain(before_relay.map(|old| upgrade_to_relay(old, clients)));
    // Judged last, because a busy machine ends the test there.
    for upgrade in upgrades.collect::<Vec<_>>() {
        upgrade.waits.judge(&upgrade.history, upgrade.begun_us);
    }
}

/// What the clients have seen during an upgrade.
struct Upgrade {
    waits: Waits,
    history: History,
    begun_us: u64,
}

fn upgrade_from(old: &Path, clients: Clients<'_>) -> Upgrade {
    let new = &*binary();
    let waits = Waits::limited(clients);
    let mut bed = Bed::set_up(&setup(old));
    let mut begun_us = 0;
    let history = run_with_large_log(&mut bed, clients, |bed| {
        begun_us = now_us();
        for (from, to) in [(old, new), (new, old), (old, new)] {
            (0..BROKERS).for_each(|at| replace(bed, at, from, to));
        }
        // A drain needs a broker that can take the replicas.
        bed.join(BROKERS);
        finalize(bed, old, new);
        ignore_disk_usage(bed);
        operate(bed, &format!("drain {} --remove {}", bed.id(0), waiting()));
        await_removal(bed, 0);
        settle(bed);
    });
    Upgrade {
        waits,
        history,
        begun_us,
    }
}

/// Upgrades brokers in racks to ones that have `klamm.relay=all` in their own settings.
fn upgrade_to_relay(old: &Path, clients: Clients<'_>) -> Upgrade {
    let new = &*binary();
    let waits = Waits::limited(clients);
    let store = TempDir::new();
    let mut bed = Bed::with_relay(&setup(old), &store);
    let mut begun_us = 0;
    let history = run(&mut bed, clients, |bed| {
        begun_us = now_us();
        replace(bed, 0, old, new);
        relay::assert_sends_directly(bed, 0);
        replace(bed, 1, old, new);
        relay::await_use(bed, &[0, 1]);
        replace(bed, 2, old, new);
        relay::await_use(bed, &[2]);
        relay::assert_mode_is_refused(bed);
        for (from, to) in [(new, old), (old, new)] {
            (0..BROKERS).for_each(|at| replace(bed, at, from, to));
        }
        finalize(bed, old, new);
        // Without the brokers' default, only the topic's own setting can turn the relay on.
        set(bed, relay::SETTING, "none");
        relay::await_disuse(bed);
        relay::set_mode(bed, "all");
        relay::await_use(bed, &bed.members());
        settle(bed);
    });
    Upgrade {
        waits,
        history,
        begun_us,
    }
}

fn setup(old: &Path) -> Setup<'static> {
    Setup {
        brokers: BROKERS,
        hosts: BROKERS + 1,
        replication_factor: BROKERS,
        disks: Disks::Shared,
        binary: old.to_owned(),
        settings: SETTINGS,
    }
}

fn has_relay(binary: &Path) -> bool {
    let page = Command::new(binary).arg("settings").output();
    let page = page.expect("the binary can be started").stdout;
    String::from_utf8_lossy(&page).contains(relay::SETTING)
}

/// Restarts a broker with another binary, as soon as the others can do without it.
fn replace(bed: &mut Bed, at: usize, from: &Path, to: &Path) {
    await_in_sync(bed);
    await_records(bed);
    if has_cluster_commands(from) {
        let words = format!("health --before-stop self {}", waiting());
        Operation::at(bed, &[at], &words).succeeds(bed);
    }
    note(&format!("host {at} restarts with {}", to.display()));
    bed.stop(at);
    bed.install(at, to);
    bed.start_all();
}

fn has_cluster_commands(binary: &Path) -> bool {
    let help = Command::new(binary).args(["cluster", "--help"]).output();
    help.expect("the binary can be started").status.success()
}

/// Waits until all brokers say that all replicas are in sync. This works with every version.
fn await_in_sync(bed: &Bed) {
    for at in bed.members() {
        eventually("all replicas are in sync", || {
            let metadata = metadata(&mut bed.client(at)?, TOPIC)?;
            let mut partitions = metadata.topics.first()?.partitions.iter();
            partitions
                .all(|partition| partition.isr_nodes.len() == BROKERS)
                .then_some(())
        });
    }
}

/// Raises the level, and checks what is impossible before and after that.
fn finalize(bed: &mut Bed, old: &Path, new: &Path) {
    /// The level that drains need.
    const DRAINS: u64 = 10;
    let levels = settle(bed)["levels"].clone();
    note(&format!("all brokers are upgraded: {levels}"));
    if levels["finalized"] == levels["supported"] {
        // Nothing else may have raised the level.
        assert!(has_cluster_commands(old), "raised without a request");
        note("both versions have the same level, so there is nothing to finalize");
        return;
    }
    if levels["finalized"].as_u64() < Some(DRAINS) {
        let id = bed.id(0);
        assert_rejected(bed, &format!("drain {id} --remove --no-wait"), "--finalize");
        assert_eq!(broker(&settle(bed), id)["duty"], "full");
    }
    operate(bed, "version --finalize");
    await_everywhere(bed, "the level has risen", |status| {
        status["levels"]["finalized"] == levels["supported"]
    });

    operate(
        bed,
        &format!("health --before-stop {} {}", bed.id(1), waiting()),
    );
    note("a broker is downgraded too late");
    bed.stop(1);
    bed.install(1, old);
    bed.launch(1);
    let (code, log) = bed.await_exit(1, LIMIT);
    println!("  it said: {}", log.lines().last().unwrap_or_default());
    assert!(code.is_some_and(|code| code != 0), "{code:?}\n{log}");
    assert!(
        !log.contains("is ready") && !log.contains("panicked"),
        "{log}"
    );
    // The attempt must not have damaged its data.
    bed.install(1, new);
    bed.start_all();
    settle(bed);
}

/// Builds the broker of a commit in a tree of its own under `target`, and returns the binary.
fn build(commit: &str) -> PathBuf {
    let root = root();
    let git = |words: &[&str]| {
        let mut git = Command::new("git");
        git.current_dir(root).args(words);
        git
    };
    let found = git(&["rev-parse", "--verify", &format!("{commit}^{{commit}}")]).output();
    let found = found.expect("git can be started");
    assert!(found.status.success(), "there is no commit {commit}");
    let hash = String::from_utf8_lossy(&found.stdout).trim().to_owned();
    let folder = root.join("target/upgrade").join(&hash);
    let binary = folder.join("klamm");
    if binary.exists() {
        return binary;
    }
    let tree = folder.join("sources");
    std::fs::create_dir_all(&tree).expect("a directory can be made");
    // Unlike `git worktree`, this leaves nothing behind in the repository after `cargo clean`. The
    // files get the time of the commit, so a build that was interrupted continues.
    let archive = tree.join("sources.tar");
    succeed(git(&["archive", &hash, "--output"]).arg(&archive));
    succeed(
        Command::new("tar")
            .arg("-xf")
            .arg(&archive)
            .current_dir(&tree),
    );
    println!("building {commit} in {}", tree.display());
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args([
        "build",
        "--locked",
        "--bin",
        "klamm",
        "--target-dir",
        "target",
    ]);
    succeed(cargo.current_dir(&tree));
    // Only the binary is kept, because its build takes gigabytes.
    std::fs::rename(tree.join("target/debug/klamm"), &binary).expect("the binary can be moved");
    std::fs::remove_dir_all(&tree).expect("the build can be deleted");
    binary
}

fn succeed(command: &mut Command) {
    let status = command.status().expect("the program can be started");
    assert!(status.success(), "{command:?}: {status}");
}
