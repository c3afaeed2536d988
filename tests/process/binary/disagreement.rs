//! A single broker whose disks and archive disagree: one of them is older, missing, or used by a copy.

use std::path::Path;

use serde_json::Value;

use super::admin_port::{port_of, scrape};
use super::archive::{EARLIEST_LOCAL, LATEST_ARCHIVED, offset_of};
use super::lost_cluster::{klamm, ready};
use crate::broker::{Broker, serve};
use crate::http::ask;
use crate::ports::Ports;
use crate::process::{Process, command};
use crate::requests::batch;
use crate::support::{TempDir, eventually};

const ARCHIVED: [(&str, &str); 1] = [("remote.storage.enable", "true")];

/// A broker's disk, its archive, and room for copies of both.
struct Site {
    dir: TempDir,
    copies: TempDir,
    url: String,
}

impl Site {
    fn new() -> Self {
        let copies = TempDir::new();
        let url = format!("dir:{}", copies.join("archive").display());
        Self {
            dir: TempDir::new(),
            copies,
            url,
        }
    }

    fn settings<'a>(&'a self, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
        let usual = [
            ("klamm.archive.url", self.url.as_str()),
            ("klamm.archive.interval.ms", "200"),
            ("klamm.admin.listener", "127.0.0.1:0"),
            ("log.retention.check.interval.ms", "50"),
            ("log.initial.task.delay.ms", "0"),
        ];
        [&usual[..], more].concat()
    }

    fn start(&self, more: &[(&str, &str)]) -> Broker {
        Broker::start(&self.dir, &self.settings(more))
    }

    /// Starts a broker on `dir` that has to wait for a decision.
    fn start_waiting(&self, dir: &TempDir, ports: &mut Ports) -> Broker {
        let port = ports.add();
        let listeners = format!("PLAINTEXT://127.0.0.1:{port}");
        let process = Process::start(serve(dir, &self.settings(&[("listeners", &listeners)])));
        process.says("the disks are a backup or a copy");
        Broker::that_runs(process, port)
    }
}

/// Replaces `to` by a copy of `from`.
pub(super) fn copy(from: &Path, to: &Path) {
    std::fs::remove_dir_all(to).ok();
    let copied = command("cp").arg("-a").arg(from).arg(to).status();
    assert!(copied.expect("cp runs").success());
}

/// Appends a record, and waits until it is archived.
fn archive(broker: &Broker, topic: &str, value: &str) -> i64 {
    let offset = broker.client().produce(topic, &batch(&[value.as_bytes()]));
    let offset = offset.expect("it is accepted");
    await_archived(broker, topic, offset);
    offset
}

fn await_archived(broker: &Broker, topic: &str, offset: i64) {
    eventually("the record is archived", || {
        (offset_of(&mut broker.client(), topic, LATEST_ARCHIVED) == Ok(offset)).then_some(())
    });
}

/// Waits until the health check fails with this text.
fn await_problem(broker: &Broker, text: &str) {
    eventually(text, || {
        let status = klamm(broker, &["cluster", "status", "--output", "json"]).ok()?;
        let status: Value = serde_json::from_str(&status).ok()?;
        (status["well"] == false && status["reasons"].to_string().contains(text)).then_some(())
    });
}

fn await_listed(site: &Site, text: &str) {
    eventually("the list of topics is written", || {
        let topics = std::fs::read_to_string(site.copies.join("archive/cluster/topics.json"));
        topics.ok()?.contains(text).then_some(())
    });
}

fn drop_local_records(broker: &Broker, topic: &str, end: i64) {
    assert_eq!(
        broker
            .client()
            .alter(2, topic, "local.retention.ms", Some("1")),
        0
    );
    eventually("the records leave the disk", || {
        (offset_of(&mut broker.client(), topic, EARLIEST_LOCAL) == Ok(end)).then_some(())
    });
}

#[test]
fn a_backup_waits_and_then_continues_behind_its_archive() {
    // The backup is a snapshot of a running broker, or the broker has been restarted since.
    for is_live in [true, false] {
        let site = Site::new();
        let backup = TempDir::new();
        let mut broker = site.start(&[]);
        broker.client().create_topic("orders", &ARCHIVED);
        broker.client().create_topic("local", &[]);
        assert_eq!(broker.client().produce("local", &batch(&[b"kept"])), Ok(0));
        archive(&broker, "orders", "old");
        await_listed(&site, "orders");
        if is_live {
            broker.process.signal(rustix::process::Signal::STOP);
            copy(&site.dir.data(), &backup.data());
            broker.process.signal(rustix::process::Signal::CONT);
        } else {
            broker.stop();
            copy(&site.dir.data(), &backup.data());
            broker = site.start(&[]);
        }
        let producer = broker.client().producer_id();
        archive(&broker, "orders", "later");
        broker.client().create_topic("newer", &ARCHIVED);
        archive(&broker, "newer", "first");
        await_listed(&site, "newer");
        broker.kill();

        let mut ports = Ports::default();
        let broker = site.start_waiting(&backup, &mut ports);
        let (status, why) = ready(&broker);
        assert!(status == 503 && why.contains("klamm recover"), "{why}");
        await_problem(&broker, "`klamm recover` continues from the archive");
        klamm(&broker, &["recover", "--start-fresh"]).expect_err("the cluster is not new");
        klamm(&broker, &["recover", "--keep-disks"]).expect_err("records would be lost");
        klamm(&broker, &["recover"]).expect("it continues");
        assert_eq!(archive(&broker, "orders", "new"), 2);
        assert!(broker.client().producer_id() > producer + 1_000);
        broker.stop();
        let broker = Broker::start(&backup, &site.settings(&[]));
        let mut client = broker.client();
        assert_eq!(client.values("orders", 0), ["old", "later", "new"]);
        assert_eq!(client.values("newer", 0), ["first"]);
        assert_eq!(client.values("local", 0), ["kept"]);
    }
}

#[test]
fn a_backup_gets_later_partitions_and_says_how_to_get_a_topic_that_was_replaced() {
    let site = Site::new();
    let backup = TempDir::new();
    let broker = site.start(&[]);
    for topic in ["grown", "replaced"] {
        broker.client().create_topic(topic, &ARCHIVED);
    }
    await_listed(&site, "replaced");
    broker.stop();
    copy(&site.dir.data(), &backup.data());
    let broker = site.start(&[]);
    let run = |broker: &Broker, line: &str| {
        klamm(broker, &line.split(' ').collect::<Vec<_>>()).expect(line)
    };
    run(&broker, "topic delete replaced");
    broker.client().create_topic("replaced", &ARCHIVED);
    archive(&broker, "replaced", "second");
    run(&broker, "topic partitions grown 2");
    let line = site.copies.join("line");
    std::fs::write(&line, "added\n").expect("it can be written");
    run(
        &broker,
        &format!("produce grown --partition 1 --file {}", line.display()),
    );
    eventually("the added partition is archived", || {
        let verified = klamm(&broker, &["archive", "verify", "grown", "--output", "json"]);
        verified.ok()?.contains("\"end\":1").then_some(())
    });
    await_listed(&site, "\"partitions\":2");
    broker.kill();

    let mut ports = Ports::default();
    let broker = site.start_waiting(&backup, &mut ports);
    klamm(&broker, &["recover", "--keep-disks"]).expect_err("partitions would be lost");
    let report = run(&broker, "recover");
    assert_eq!(broker.client().values("grown", 1), ["added"]);
    let (_, advice) = report.split_once("`klamm ").expect(&report);
    run(&broker, "topic delete replaced");
    run(&broker, advice.split('`').next().expect("it has an end"));
    assert_eq!(broker.client().values("replaced", 0), ["second"]);
}

#[test]
fn a_damaged_list_of_topics_is_replaced_only_by_order() {
    let site = Site::new();
    let broker = site.start(&[]);
    broker.client().create_topic("orders", &ARCHIVED);
    await_listed(&site, "orders");
    let list = site.copies.join("archive/cluster/topics.json");
    std::fs::write(&list, "{\"topi").expect("it can be written");

    broker.client().create_topic("invoices", &ARCHIVED);
    await_problem(&broker, "list of topics is damaged");
    assert_eq!(std::fs::read(&list).expect("it exists"), b"{\"topi");
    klamm(&broker, &["recover", "--keep-disks"]).expect("it is ordered");
    await_listed(&site, "invoices");
    klamm(&broker, &["cluster", "health", "--wait", "30s"]).expect("the problem is gone");
}

#[test]
fn the_metrics_show_an_archive_that_cannot_be_opened() {
    let site = Site::new();
    let broker = site.start(&[]);
    broker.client().create_topic("orders", &ARCHIVED);
    archive(&broker, "orders", "old");
    assert_eq!(scrape(broker.admin_port())["klamm_archive_unusable"], 0.0);
    broker.stop();
    std::fs::remove_dir_all(site.copies.join("archive")).expect("it exists");

    let broker = site.start(&[]);
    assert_eq!(broker.client().produce("orders", &batch(&[b"new"])), Ok(1));
    eventually("both gauges rise", || {
        let metrics = scrape(broker.admin_port());
        let gauges = ["klamm_archive_unusable", "klamm_archive_overdue_seconds"];
        gauges.iter().all(|name| metrics[*name] > 0.0).then_some(())
    });
}

#[test]
fn a_copy_beside_its_original_leaves_the_archive_alone() {
    let site = Site::new();
    let twin = TempDir::new();
    let broker = site.start(&[]);
    broker.client().create_topic("orders", &ARCHIVED);
    archive(&broker, "orders", "old");
    await_listed(&site, "orders");
    broker.stop();
    copy(&site.dir.data(), &twin.data());
    let mark = || std::fs::read(site.copies.join("archive/klamm.json")).expect("it exists");
    let before = mark();
    let original = site.start(&[]);
    eventually("the original has opened the archive", || {
        (mark() != before).then_some(())
    });
    let mut ports = Ports::default();
    let waiting = site.start_waiting(&twin, &mut ports);
    assert_eq!(archive(&original, "orders", "later"), 1);

    // Until an operator prefers the copy.
    klamm(&waiting, &["recover", "--keep-disks", "--accept-loss"]).expect("it is ordered");
    assert_eq!(archive(&waiting, "orders", "of the copy"), 1);
    assert_eq!(
        original
            .client()
            .produce("orders", &batch(&[b"stays here"])),
        Ok(2)
    );
    await_problem(&original, "a second copy");
    drop_local_records(&waiting, "orders", 2);
    assert_eq!(waiting.client().values("orders", 0), ["old", "of the copy"]);
}

#[test]
fn records_stay_on_the_disk_while_the_archive_is_older_or_missing() {
    for (is_missing, problem) in [
        (false, "lacks records from offset 1"),
        (true, "has no klamm.json"),
    ] {
        let site = Site::new();
        let current = site.copies.join("archive");
        let older = site.copies.join("older");
        let broker = site.start(&[]);
        broker.client().create_topic("orders", &ARCHIVED);
        archive(&broker, "orders", "old");
        broker.stop();
        copy(&current, &older);
        let broker = site.start(&[]);
        archive(&broker, "orders", "later");
        broker.stop();
        match is_missing {
            true => std::fs::remove_dir_all(&current).expect("it exists"),
            false => copy(&older, &current),
        }

        let broker = site.start(&[("log.local.retention.ms", "1")]);
        assert_eq!(broker.client().produce("orders", &batch(&[b"new"])), Ok(2));
        await_problem(&broker, problem);
        assert_eq!(
            offset_of(&mut broker.client(), "orders", EARLIEST_LOCAL),
            Ok(0)
        );
        assert_eq!(current.exists(), !is_missing);
        klamm(&broker, &["recover", "--keep-disks"]).expect("it is ordered");
        drop_local_records(&broker, "orders", 3);
        assert_eq!(broker.client().values("orders", 0), ["old", "later", "new"]);
        klamm(&broker, &["archive", "verify", "orders"]).expect("it is complete");
    }
}

#[test]
fn keeping_the_disks_gives_up_records_only_if_the_loss_is_accepted() {
    let site = Site::new();
    let current = site.copies.join("archive");
    let unmounted = site.copies.join("unmounted");
    let broker = site.start(&[]);
    broker.client().create_topic("orders", &ARCHIVED);
    archive(&broker, "orders", "old");
    drop_local_records(&broker, "orders", 1);
    broker.stop();
    copy(&current, &unmounted);
    let start_without_archive = || {
        std::fs::remove_dir_all(&current).expect("it exists");
        let broker = site.start(&[]);
        klamm(&broker, &["recover", "--keep-disks"]).expect("it is ordered");
        await_problem(&broker, "those before 1 are on no disk either");
        broker
    };

    start_without_archive().stop();
    copy(&unmounted, &current);
    let broker = site.start(&[]);
    assert_eq!(broker.client().values("orders", 0), ["old"]);
    broker.stop();

    let broker = start_without_archive();
    klamm(&broker, &["recover", "--keep-disks", "--accept-loss"]).expect("it is ordered");
    assert_eq!(archive(&broker, "orders", "new"), 1);
    klamm(&broker, &["archive", "verify", "orders"]).expect("it is complete");
}

#[test]
fn a_backup_from_before_the_last_rows_does_not_write_them_twice() {
    let site = Site::new();
    let backup = TempDir::new();
    let await_row = |broker: &Broker| {
        let mut client = broker.client();
        assert_eq!(
            client.alter(2, "orders", "klamm.table.enable", Some("true")),
            0
        );
        eventually("the record is a row", || {
            let verified = klamm(broker, &["archive", "verify", "orders"]);
            verified.ok()?.contains("rows=1 ").then_some(())
        });
    };
    let broker = site.start(&[]);
    let settings = [ARCHIVED[0], ("klamm.table.flush.ms", "1000")];
    broker.client().create_topic("orders", &settings);
    archive(&broker, "orders", "{}");
    await_listed(&site, "orders");
    broker.stop();
    copy(&site.dir.data(), &backup.data());
    let mark = || std::fs::read(site.copies.join("archive/klamm.json")).expect("it exists");
    let before = mark();
    let broker = site.start(&[]);
    await_row(&broker);
    eventually("the later run has marked the archive", || {
        (mark() != before).then_some(())
    });
    broker.stop();

    let mut ports = Ports::default();
    let broker = site.start_waiting(&backup, &mut ports);
    klamm(&broker, &["recover"]).expect("it continues");
    await_row(&broker);
    broker.says("moved a file out of its table");
}

#[test]
fn waiting_records_are_archived_after_a_restart() {
    let site = Site::new();
    let never = [("klamm.archive.interval.ms", "3600000")];
    let broker = site.start(&never);
    let with_table = [
        ARCHIVED[0],
        ("klamm.table.enable", "true"),
        ("klamm.table.flush.ms", "900000"),
    ];
    broker.client().create_topic("orders", &with_table);
    assert_eq!(broker.client().produce("orders", &batch(&[b"{}"])), Ok(0));
    broker.stop();
    let broker = site.start(&never);
    await_archived(&broker, "orders", 0);
    eventually("the record is a row", || {
        let metrics = ask(port_of(&broker.process), "GET", "/metrics", "")?.body;
        metrics
            .contains("\nklamm_table_rows_total{kind=\"row\"} 1\n")
            .then_some(())
    });
}

#[test]
fn a_recovered_group_skips_no_work_whose_results_were_not_archived() {
    let site = Site::new();
    let broker = site.start(&[]);
    let saved = |offset: i64| {
        let words = [
            "group",
            "reset",
            "app",
            "--topic",
            "in",
            "--to",
            &offset.to_string(),
            "--execute",
        ];
        klamm(&broker, &words).expect("it is committed");
        eventually("the offset is saved", || {
            let groups = std::fs::read_to_string(site.copies.join("archive/cluster/groups-1.json"));
            groups
                .ok()?
                .contains(&format!("[\"in\",0,{offset},"))
                .then_some(())
        });
    };
    for topic in ["in", "out"] {
        broker.client().create_topic(topic, &ARCHIVED);
    }
    for value in ["a", "b"] {
        archive(&broker, "in", value);
    }
    archive(&broker, "out", "A");
    saved(1);
    await_listed(&site, "out");
    // A file in the place of its folders keeps the next result out of the archive.
    let objects = site.copies.join("archive/log");
    let aside = site.copies.join("aside");
    std::fs::rename(&objects, &aside).expect("it exists");
    std::fs::write(&objects, "").expect("it can be written");
    assert_eq!(broker.client().produce("out", &batch(&[b"B"])), Ok(1));
    saved(2);
    broker.kill();
    std::fs::remove_file(&objects).expect("it exists");
    std::fs::rename(&aside, &objects).expect("it exists");

    let empty = TempDir::new();
    let broker = Broker::start(&empty, &site.settings(&[]));
    let mut recover = super::lost_cluster::command_for(&broker, &["recover"]);
    let said = super::commands::did(&mut recover).err;
    assert!(
        said.contains("group app continues at its offsets of"),
        "{said}"
    );
    assert!(
        said.contains("again: at least 1") && said.contains("klamm group reset"),
        "{said}"
    );
    assert_eq!(broker.client().values("out", 0), ["A"]);
    let group =
        klamm(&broker, &["group", "describe", "app", "--output", "json"]).expect("it exists");
    let group: Value = serde_json::from_str(&group).expect("JSON");
    assert_eq!(group["lag"], 1, "{group}");
}
