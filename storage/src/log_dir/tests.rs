mod successors;

use std::io::IoSlice;

use klamm_model::{BrokerId, Offset, TopicId};

use super::*;
use crate::disk::OpenMode;
use crate::testing::*;
use crate::{Crash, FileDisk, Log, LogConfig, MemDisk, checkpoint, disk};

fn write(disk: &dyn Disk, path: &str, text: &str) {
    let file = disk.open(Path::new(path), OpenMode::Truncate).unwrap();
    file.write_at(&mut [IoSlice::new(text.as_bytes())], 0)
        .unwrap();
}

#[test]
fn a_new_directory_gets_its_identity_and_keeps_it() {
    let disk = MemDisk::new(1);
    assert_eq!(LogDir::identity_of(&disk, Path::new(ROOT)).unwrap(), None);
    let dir = open_dir(&disk).unwrap();
    assert_eq!(dir.boot().kind, BootKind::First);
    drop(dir);
    let found = LogDir::identity_of(&disk, Path::new(ROOT)).unwrap();
    assert_eq!(found, Some(options().identity));
    let mut options = options();
    options.identity.directory_id = TopicId::from_bytes([1; 16]);
    let dir = LogDir::open(Arc::new(disk), Path::new(ROOT), options).unwrap();
    assert_eq!(
        Some(dir.identity()),
        found.as_ref(),
        "a directory keeps its id"
    );
}

#[test]
fn another_owner_is_refused() {
    let disk = MemDisk::new(1);
    drop(open_dir(&disk).unwrap());
    let open = |identity| {
        let options = LogDirOptions {
            identity,
            ..options()
        };
        LogDir::open(Arc::new(disk.clone()), Path::new(ROOT), options)
    };
    let mut identity = options().identity;
    identity.cluster_id = "other".to_owned();
    let error = open(identity).unwrap_err();
    assert!(matches!(
        error,
        LogDirError::ForeignOwner {
            what: "cluster",
            ..
        }
    ));
    let mut identity = options().identity;
    identity.node_id = BrokerId(2);
    let error = open(identity).unwrap_err();
    assert_eq!(
        error.to_string(),
        "the log directory belongs to another broker path=/data found=1 expected=2"
    );
}

#[test]
fn a_foreign_directory_is_refused_and_left_unchanged() {
    let disk = MemDisk::new(1);
    disk.create_dir_all(Path::new(ROOT)).unwrap();
    write(&disk, "/data/letter.txt", "dear");
    let before = disk.files();
    let error = open_dir(&disk).unwrap_err();
    assert!(
        matches!(error, LogDirError::ForeignDirectory { .. }),
        "{error}"
    );
    assert_eq!(disk.files(), before);
    disk.remove_file(Path::new("/data/letter.txt")).unwrap();
    // The mount point of a disk looks like a partition.
    let mount_point = Path::new("/data/disk-1");
    disk.create_dir_all(mount_point).unwrap();
    let error = open_dir(&disk).unwrap_err();
    assert!(
        matches!(error, LogDirError::ForeignDirectory { .. }),
        "{error}"
    );
    disk.remove_dir_all(mount_point).unwrap();
    // Apache Kafka's directories have the same identity file, but no journal.
    let text = checkpoint::encode_identity(&options().identity);
    write(&disk, "/data/meta.properties", &text);
    let error = open_dir(&disk).unwrap_err();
    assert!(
        matches!(error, LogDirError::ForeignDirectory { .. }),
        "{error}"
    );
    write(&disk, "/data/meta.properties", "version=9\n");
    let error = open_dir(&disk).unwrap_err();
    assert!(matches!(error, LogDirError::Damaged { .. }), "{error}");
}

#[test]
fn a_directory_is_used_by_one_process() {
    let disk = MemDisk::new(1);
    let held = open_dir(&disk).unwrap();
    let error = open_dir(&disk).unwrap_err();
    assert_eq!(
        error.to_string(),
        "another klamm process uses this log directory path=/data"
    );
    drop(held);
    open_dir(&disk).unwrap();
}

#[test]
fn each_kind_of_end_is_recognized_at_the_next_start() {
    let disk = MemDisk::new(1);
    let check = |disk: &MemDisk, kind, incarnation, recovering| {
        let dir = open_dir(disk).unwrap();
        let expected = Boot {
            kind,
            incarnation,
            recovering,
        };
        assert_eq!(dir.boot(), expected);
        dir
    };
    let dir = check(&disk, BootKind::First, 1, false);
    dir.close(&[]).unwrap();
    drop(dir);
    check(&disk, BootKind::Clean, 2, false);
    disk.restart(Crash::Kill);
    check(&disk, BootKind::Killed, 3, false);
    disk.restart(Crash::PowerLoss);
    check(&disk, BootKind::Lossy, 4, true);
    disk.restart(Crash::Kill);
    // Logs that were not opened meanwhile are still as the power loss left them.
    let dir = check(&disk, BootKind::Lossy, 5, true);
    dir.recovery_finished().unwrap();
    drop(dir);
    disk.restart(Crash::Kill);
    let dir = check(&disk, BootKind::Killed, 6, false);
    dir.close(&[]).unwrap();
    drop(dir);
    disk.restart(Crash::PowerLoss);
    check(&disk, BootKind::Clean, 7, false);
}

#[test]
fn a_recovery_that_cannot_be_recorded_is_not_finished() {
    let disk = MemDisk::new(1);
    open_dir(&disk).unwrap();
    disk.restart(Crash::PowerLoss);
    let dir = open_dir(&disk).unwrap();
    disk.set_capacity(Some(disk.used_bytes()));
    assert!(dir.recovery_finished().is_err());
    assert!(dir.boot().recovering);
    disk.set_capacity(None);
    dir.recovery_finished().unwrap();
    assert!(!dir.boot().recovering);
}

#[test]
fn checkpoints_are_read_back_at_the_next_start() {
    let mut world = World::new(LogConfig::default());
    append_many(&mut world.log, 5);
    world.log.sync().unwrap();
    world.write_checkpoints();
    let text = String::from_utf8(
        disk::read_small(
            &world.disk,
            Path::new("/data/recovery-point-offset-checkpoint"),
            99,
        )
        .unwrap(),
    );
    let expected = "0\n2\nklamm-checksum 2147483647 3968723402\norders 0 5\n";
    assert_eq!(text.unwrap(), expected);
    world.disk.restart(Crash::Kill);
    let dir = open_dir(&world.disk).unwrap();
    let checkpoint = dir.checkpoint(&partition()).unwrap();
    assert_eq!(checkpoint.recovery_point, Offset::new(5));
    assert_eq!(checkpoint.high_watermark, Offset::new(5));
    world.disk.restart(Crash::Kill);
    write(
        &world.disk,
        "/data/recovery-point-offset-checkpoint",
        "nonsense",
    );
    let dir = open_dir(&world.disk).unwrap();
    let checkpoint = dir.checkpoint(&partition()).unwrap();
    assert_eq!(
        checkpoint.recovery_point,
        Offset::ZERO,
        "read from the start"
    );
    assert_eq!(checkpoint.high_watermark, Offset::new(5));
}

#[test]
fn no_flipped_bit_changes_a_checkpointed_log_start() {
    let mut world = World::new(LogConfig::default());
    append_many(&mut world.log, 5);
    world.log.sync().unwrap();
    world.write_checkpoints();
    world.disk.restart(Crash::Kill);
    let path = Path::new("/data/log-start-offset-checkpoint");
    let length = disk::read_small(&world.disk, path, 99).unwrap().len() as u64;
    for position in 0..length {
        for bit in 0..8 {
            let disk = world.disk.fork();
            assert!(disk.damage(path, position, 1 << bit));
            let checkpoint = open_dir(&disk).unwrap().checkpoint(&partition()).unwrap();
            assert_eq!(checkpoint.log_start_offset, Offset::ZERO, "at {position}");
        }
    }
}

#[test]
fn the_checkpoints_of_a_release_apply_but_its_logs_are_compacted_again() {
    let world = World::new(LogConfig::default());
    world.disk.restart(Crash::Kill);
    for file in ["log-start-offset-checkpoint", "cleaner-offset-checkpoint"] {
        write(&world.disk, &format!("/data/{file}"), "0\n1\norders 0 3\n");
    }
    let dir = open_dir(&world.disk).unwrap();
    let checkpoint = dir.checkpoint(&partition()).unwrap();
    assert_eq!(checkpoint.log_start_offset, Offset::new(3));
    assert_eq!(checkpoint.cleaned_to, None);
}

#[test]
fn partitions_are_found_and_their_topics_are_told_apart() {
    let world = World::new(LogConfig::default());
    let other = TopicId::from_bytes([3; 16]);
    let refused = world
        .dir
        .open_log(&partition(), other, LogConfig::default(), NOW);
    assert!(matches!(
        refused,
        Err(crate::OpenLogError::ForeignTopic { .. })
    ));
    world.disk.restart(Crash::Kill);
    let dir = open_dir(&world.disk).unwrap();
    let expected = FoundPartition {
        topic_partition: partition(),
        topic_id: TOPIC_ID,
    };
    assert_eq!(dir.partitions(), [expected]);
}

#[test]
fn a_deleted_partition_disappears_at_once_and_its_files_with_the_ticket() {
    let mut world = World::new(LogConfig::default());
    append_many(&mut world.log, 3);
    let group = world.log.group();
    let ticket = world.dir.delete_log(&partition(), TOPIC_ID).unwrap();
    assert_eq!(world.dir.partitions(), []);
    assert!(!world.dir.journal().groups().contains(&group));
    let names = || -> Vec<String> {
        let entries = world.disk.list(Path::new(ROOT)).unwrap();
        let directories = entries.into_iter().filter(|entry| entry.is_dir);
        directories.map(|entry| entry.name).collect()
    };
    assert_eq!(
        names(),
        ["orders-0.07070707070707070707070707070707-delete"]
    );
    // The name can be reused before the files are deleted.
    let again = TopicId::from_bytes([4; 16]);
    let log = world
        .dir
        .open_log(&partition(), again, LogConfig::default(), NOW);
    assert_eq!(log.unwrap().log_end_offset(), Offset::ZERO);
    ticket.run().unwrap();
    assert_eq!(names(), ["orders-0"]);
    let nothing = world.dir.delete_log(&partition(), TOPIC_ID).unwrap();
    nothing.run().unwrap();
    assert_eq!(names(), ["orders-0"]);
}

/// Its topic was restored with the same id while the files of its first log still existed.
#[test]
fn a_partition_can_be_deleted_again_before_its_files_are_gone() {
    let directory = crate::disk::suite::temporary_directory("deleted-twice");
    let root = directory.path().join("data");
    let dir = LogDir::open(Arc::new(FileDisk::new()), &root, options()).unwrap();
    let mut tickets = Vec::new();
    for _ in 0..3 {
        let log = dir.open_log(&partition(), TOPIC_ID, small_config(), NOW);
        assert_eq!(log.unwrap().log_end_offset(), Offset::ZERO);
        tickets.push(dir.delete_log(&partition(), TOPIC_ID).unwrap());
    }
    let directories = || {
        let entries = FileDisk::new().list(&root).unwrap();
        entries.iter().filter(|entry| entry.is_dir).count()
    };
    assert_eq!(directories(), 3);
    for (run, ticket) in (1..).zip(tickets) {
        ticket.run().unwrap();
        assert_eq!(directories(), 3 - run);
    }
}

fn partitions(count: i32) -> Vec<(TopicPartition, TopicId)> {
    let topic = partition().topic;
    let named = |index| TopicPartition::new(topic.clone(), klamm_model::PartitionIndex(index));
    (0..count).map(|index| (named(index), TOPIC_ID)).collect()
}

/// A log directory in which partitions have just been deleted. Their files still exist.
fn with_deleted(disk: &MemDisk, count: i32) {
    let dir = open_dir(disk).unwrap();
    let partitions = partitions(count);
    for (partition, id) in &partitions {
        let log = dir.open_log(partition, *id, LogConfig::default(), NOW);
        append_many(&mut led(log.unwrap()), 1);
    }
    for ticket in dir.delete_logs(&partitions) {
        drop(ticket.unwrap());
    }
    assert_eq!(directories(disk).len(), partitions.len());
}

fn led(mut log: Log) -> Log {
    lead(&mut log, 1).unwrap();
    log
}

#[test]
fn any_number_of_partitions_is_deleted_with_one_fsync() {
    for count in [1, 10, 1000] {
        let disk = MemDisk::new(1);
        let dir = open_dir(&disk).unwrap();
        let partitions = partitions(count);
        for (partition, id) in &partitions {
            dir.open_log(partition, *id, LogConfig::default(), NOW)
                .unwrap();
        }
        let before = disk.operations();
        let deleted = dir.delete_logs(&partitions);
        assert!(deleted.iter().all(Result::is_ok));
        assert_eq!(dir.partitions(), []);
        assert_eq!(dir.journal().groups(), []);
        // Each partition's directory is renamed, and its group removed from the journal. The
        // journal may have to reserve space, for many groups at once.
        let expected = 2 * partitions.len() as u64 + 1;
        let done = disk.operations() - before;
        assert!((expected..=expected + 2).contains(&done), "{count}: {done}");
    }
}

#[test]
fn an_interrupted_deletion_is_completed_after_the_next_start() {
    let disk = MemDisk::new(1);
    with_deleted(&disk, 3);
    let open = || LogDir::open(Arc::new(disk.clone()), Path::new(ROOT), options()).unwrap();
    for crash in [Crash::Kill, Crash::PowerLoss, Crash::Kill] {
        disk.restart(crash);
        let dir = open();
        assert_eq!(dir.partitions(), []);
        assert_eq!(directories(&disk).len(), 3, "the start does not wait");
    }
    disk.restart(Crash::Kill);
    let dir = open();
    let leftovers = dir.leftovers();
    assert_eq!(leftovers.len(), 3);
    assert_eq!(dir.leftovers().len(), 0, "each ticket is returned once");
    // Meanwhile, a topic is restored with the same id, and deleted again.
    for _ in 0..2 {
        let log = dir.open_log(&partition(), TOPIC_ID, LogConfig::default(), NOW);
        assert_eq!(log.unwrap().log_end_offset(), Offset::ZERO);
        drop(dir.delete_log(&partition(), TOPIC_ID).unwrap());
    }
    let log = dir.open_log(&partition(), TOPIC_ID, LogConfig::default(), NOW);
    append_many(&mut led(log.unwrap()), 1);
    for ticket in leftovers {
        ticket.run().unwrap();
    }
    assert_eq!(directories(&disk).len(), 3, "one in use, two deleted again");
    drop(dir);
    disk.restart(Crash::Kill);
    // These names are taken, so that the next deletions need others.
    let dir = open();
    for _ in 0..3 {
        let log = dir.open_log(&partition(), TOPIC_ID, LogConfig::default(), NOW);
        drop(log.unwrap());
        drop(dir.delete_log(&partition(), TOPIC_ID).unwrap());
    }
    assert_eq!(directories(&disk).len(), 5);
    drop(dir);
    disk.restart(Crash::Kill);
    drop(open_dir(&disk).unwrap());
    assert_eq!(directories(&disk), [""; 0]);
}

#[test]
fn a_start_on_a_full_disk_first_removes_the_files_of_deleted_partitions() {
    let disk = MemDisk::new(1);
    with_deleted(&disk, 3);
    disk.restart(Crash::Kill);
    let options = LogDirOptions {
        ballast_bytes: 1_000_000,
        ..options()
    };
    disk.set_capacity(Some(disk.used_bytes() + 100_000));
    let dir = LogDir::open(Arc::new(disk.clone()), Path::new(ROOT), options).unwrap();
    assert_eq!(directories(&disk), [""; 0]);
    assert_eq!(dir.leftovers().len(), 0);
}

/// Names of the directories in the log directory.
fn directories(disk: &MemDisk) -> Vec<String> {
    let entries = disk.list(Path::new(ROOT)).unwrap();
    let directories = entries.into_iter().filter(|entry| entry.is_dir);
    directories.map(|entry| entry.name).collect()
}

/// Copies a directory, as `cp -a` does.
fn copy_directory(disk: &MemDisk, from: &str, to: &str) {
    let from = Path::new(ROOT).join(from);
    let to = Path::new(ROOT).join(to);
    disk.create_dir_all(&to).unwrap();
    for entry in disk.list(&from).unwrap() {
        let bytes = disk::read_small(disk, &from.join(&entry.name), 1 << 20).unwrap();
        let file = disk
            .open(&to.join(&entry.name), OpenMode::Truncate)
            .unwrap();
        file.write_at(&mut [IoSlice::new(&bytes)], 0).unwrap();
    }
}

#[test]
fn only_directories_with_known_names_are_removed_at_the_start() {
    let mut world = World::new(LogConfig::default());
    append_many(&mut world.log, 3);
    let id = "07070707070707070707070707070707";
    let ours = [
        format!("orders-0.{id}-copy"),
        format!("orders-1.{id}-delete"),
        format!("orders-2.{id}.12-delete"),
        "orders-3.12345678901234567890123456789012-delete".to_owned(),
    ];
    let theirs = [
        "orders-0-copy",
        "notes-copy",
        "x-delete",
        "orders-0.bak-delete",
        "orders.07070707070707070707070707070707-delete",
        "orders-0.070707070707070707070707070707-delete",
        "-copy",
        "notes-2024",
        "empty-1",
    ];
    for name in ours.iter().map(String::as_str).chain(theirs) {
        let path = format!("{ROOT}/{name}");
        world.disk.create_dir_all(Path::new(&path)).unwrap();
        if name != "empty-1" {
            write(&world.disk, &format!("{path}/readme.txt"), "mine");
        }
    }
    let world = world.reopen_clean();
    let mut expected = theirs.map(str::to_owned).to_vec();
    expected.push("orders-0".to_owned());
    expected.sort_unstable();
    let mut found = directories(&world.disk);
    found.sort_unstable();
    assert_eq!(found, expected);
    assert_eq!(world.dir.partitions().len(), 1);
    assert_eq!(world.dir.nameless(), []);
}

#[test]
fn a_copy_made_by_hand_is_kept_and_never_used_as_a_partition() {
    let mut world = World::new(LogConfig::default());
    append_many(&mut world.log, 3);
    world.log.sync().unwrap();
    copy_directory(&world.disk, "orders-0", "orders-1");
    let mut world = world.reopen_clean();
    let records = read_all(&mut world.log);
    let second = TopicPartition::new(partition().topic, klamm_model::PartitionIndex(1));
    // The partition's topic is deleted.
    let ticket = world.dir.delete_log(&second, TOPIC_ID).unwrap();
    ticket.run().unwrap();
    assert_eq!(directories(&world.disk), ["orders-0", "orders-1"]);
    // The partition is created again.
    let open = |id| world.dir.open_log(&second, id, LogConfig::default(), NOW);
    assert_eq!(open(TOPIC_ID).unwrap().log_end_offset(), Offset::ZERO);
    let renamed = "orders-1.07070707070707070707070707070707-stray";
    assert_eq!(directories(&world.disk), ["orders-0", "orders-1", renamed]);
    let copy = world.disk.list(&Path::new(ROOT).join(renamed)).unwrap();
    let log = copy.iter().find(|entry| entry.name.ends_with(".log"));
    assert!(log.unwrap().length > 0 && !records.is_empty());
    // The name for another copy is already taken.
    drop(world.dir.delete_log(&second, TOPIC_ID).unwrap());
    copy_directory(&world.disk, "orders-0", "orders-1");
    let world = world.reopen_clean();
    let log = world
        .dir
        .open_log(&second, TOPIC_ID, LogConfig::default(), NOW);
    assert_eq!(log.unwrap().log_end_offset(), Offset::ZERO);
    let again = "orders-1.07070707070707070707070707070707.1-stray";
    let expected = ["orders-0", "orders-1", renamed, again];
    assert_eq!(
        directories(&world.disk)
            .iter()
            .filter(|name| !expected.contains(&name.as_str()))
            .count(),
        0
    );
    assert_eq!(directories(&world.disk).len(), 4);
}

/// A lost cluster or a deleted topic is restored while somebody's backup is in its place.
#[test]
fn a_copy_replaces_only_the_partitions_own_log() {
    let second = TopicPartition::new(partition().topic, klamm_model::PartitionIndex(1));
    let strays = |disk: &MemDisk| {
        let mut found = directories(disk);
        found.retain(|name| name.ends_with("-stray"));
        found
    };
    let same = Some(TOPIC_ID);
    let another = Some(TopicId::from_bytes([8; 16]));
    for (topic_id, is_there_at_start) in [
        (same, true),
        (same, false),
        (another, true),
        (another, false),
        (None, true),
        (None, false),
    ] {
        let mut world = World::new(LogConfig::default());
        append_many(&mut world.log, 3);
        let mut world = world.reopen_clean();
        copy_directory(&world.disk, "orders-0", "orders-1");
        let metadata = "/data/orders-1/partition.metadata";
        match topic_id {
            Some(id) => write(
                &world.disk,
                metadata,
                &checkpoint::encode_partition_metadata(id),
            ),
            None => world.disk.remove_file(Path::new(metadata)).unwrap(),
        }
        if is_there_at_start {
            world = world.reopen_clean();
        }
        let install = |offset: i64| {
            let term = klamm_model::Term::new(5);
            let manifest = crate::LogManifest::continuing_at(Offset::new(offset), term, None);
            let mut copy = world.dir.begin_copy(&second, TOPIC_ID, &manifest).unwrap();
            copy.finish().unwrap();
            world.dir.install_copy(&mut copy).unwrap().run().unwrap();
        };
        install(20);
        let case = format!("{topic_id:?} {is_there_at_start}");
        let [stray] = &strays(&world.disk)[..] else {
            panic!("{case}: {:?}", directories(&world.disk));
        };
        let stray = world.disk.list(&Path::new(ROOT).join(stray)).unwrap();
        let log = stray.iter().find(|entry| entry.name.ends_with(".log"));
        assert!(log.unwrap().length > 0, "{case}");
        // The restoration is repeated.
        install(30);
        assert_eq!(strays(&world.disk).len(), 1, "{case}");
        let log = world
            .dir
            .open_log(&second, TOPIC_ID, LogConfig::default(), NOW);
        assert_eq!(log.unwrap().log_end_offset(), Offset::new(30), "{case}");
    }
}

/// The topic was deleted and created again while the broker was offline.
#[test]
fn the_log_of_an_earlier_topic_is_set_aside() {
    let mut world = World::new(LogConfig::default());
    append_many(&mut world.log, 3);
    world.log.sync().unwrap();
    world.log.close().unwrap();
    world
        .dir
        .close(&[(partition(), world.checkpoint())])
        .unwrap();
    let World { disk, dir, log } = world;
    drop((dir, log));
    let dir = open_dir(&disk).unwrap();
    let next = TopicId::from_bytes([8; 16]);
    let open = || dir.open_log(&partition(), next, LogConfig::default(), NOW);
    assert_eq!(open().unwrap().log_end_offset(), Offset::ZERO);
    assert_eq!(open().unwrap().log_end_offset(), Offset::ZERO);
    let renamed = "orders-0.07070707070707070707070707070707-stray";
    assert_eq!(directories(&disk), ["orders-0", renamed]);
}

#[test]
fn a_restored_topic_does_not_continue_a_log_that_was_set_aside() {
    let mut world = World::new(LogConfig::default());
    append_many(&mut world.log, 3);
    world.log.sync().unwrap();
    let World { disk, dir, log } = world;
    let topic_id = dir.topic_id_of(&partition()).unwrap();
    drop((dir, log));
    let dir = open_dir(&disk).unwrap();
    dir.set_aside(&partition(), topic_id).unwrap();
    assert_eq!(dir.partitions(), []);
    let open = |dir: &LogDir| dir.open_log(&partition(), topic_id, LogConfig::default(), NOW);
    assert_eq!(open(&dir).unwrap().log_end_offset(), Offset::ZERO);
    drop(dir);
    let dir = open_dir(&disk).unwrap();
    assert_eq!(open(&dir).unwrap().log_end_offset(), Offset::ZERO);
    let renamed = "orders-0.07070707070707070707070707070707-stray";
    assert_eq!(directories(&disk), ["orders-0", renamed]);
}

#[test]
fn files_that_new_volumes_contain_are_accepted() {
    for name in [
        "lost+found",
        ".snapshot",
        ".Trash-0",
        ".Trash-1000",
        ".DS_Store",
        ".nfs000000000000000100000001",
        "aquota.user",
        "System Volume Information",
    ] {
        let disk = MemDisk::new(1);
        let path = format!("{ROOT}/{name}");
        disk.create_dir_all(Path::new(&path)).unwrap();
        write(&disk, &format!("{path}/0"), "of the volume");
        for kind in [BootKind::First, BootKind::Killed] {
            let dir = open_dir(&disk).unwrap_or_else(|error| panic!("{name}: {error}"));
            assert_eq!(
                (dir.boot().kind, dir.partitions()),
                (kind, vec![]),
                "{name}"
            );
            assert_eq!(dir.nameless(), [], "{name}");
            drop(dir);
            disk.restart(Crash::Kill);
        }
        assert!(directories(&disk).contains(&name.to_owned()));
    }
}

#[test]
fn the_ballast_is_freed_and_restored() {
    let disk = MemDisk::new(1);
    let options = LogDirOptions {
        ballast_bytes: 1 << 20,
        ..options()
    };
    disk.set_capacity(Some(4 << 20));
    let dir = LogDir::open(Arc::new(disk.clone()), Path::new(ROOT), options).unwrap();
    let with = dir.space().unwrap().available_bytes;
    let free = || disk.space(Path::new(ROOT)).unwrap().available_bytes;
    assert_eq!(free(), with);
    assert!(dir.drop_ballast().unwrap());
    assert!(free() >= with + (1 << 20));
    assert_eq!(
        dir.space().unwrap().available_bytes,
        free() - (1 << 20),
        "the ballast is reserved again"
    );
    assert!(!dir.drop_ballast().unwrap());
    dir.restore_ballast().unwrap();
    assert_eq!((dir.space().unwrap().available_bytes, free()), (with, with));
    dir.drop_ballast().unwrap();
    disk.set_capacity(Some(disk.used_bytes() + (1 << 20)));
    dir.restore_ballast().unwrap();
    assert!(!dir.drop_ballast().unwrap(), "not while room is short");
}

#[test]
fn all_of_it_works_on_real_files() {
    let directory = crate::disk::suite::temporary_directory("log-dir");
    let root = directory.path().join("deep/data");
    let open = || LogDir::open(Arc::new(FileDisk::new()), &root, options());
    for round in 0..3 {
        let dir = open().unwrap();
        assert!(matches!(open(), Err(LogDirError::InUse { .. })));
        let mut log = dir
            .open_log(&partition(), TOPIC_ID, small_config(), NOW)
            .unwrap();
        assert_eq!(log.log_end_offset(), Offset::new(20 * round));
        lead(&mut log, round as u64 + 1).unwrap();
        append_many(&mut log, 20);
        assert_eq!(read_all(&mut log).len() as i64, 20 * (round + 1));
        log.sync().unwrap();
        if round == 1 {
            // For the directory this looks like a killed process.
            continue;
        }
        log.close().unwrap();
        let checkpoint = LogCheckpoint {
            recovery_point: log.recovery_point(),
            high_watermark: log.log_end_offset(),
            log_start_offset: Offset::ZERO,
            cleaned_to: None,
        };
        dir.close(&[(partition(), checkpoint)]).unwrap();
    }
    let ticket = open().unwrap().delete_log(&partition(), TOPIC_ID).unwrap();
    ticket.run().unwrap();
    assert!(open().unwrap().partitions().is_empty());
}

/// The checkpoint from the start would be beyond the end of the log by then.
#[test]
fn a_reopened_log_uses_the_latest_checkpoint() {
    let mut world = World::new(small_config());
    append_many(&mut world.log, 40);
    let mut world = world.reopen_clean();
    world.log.truncate_from(klamm_model::LogIndex(20)).unwrap();
    lead(&mut world.log, 2).unwrap();
    append_many(&mut world.log, 5);
    world.log.sync().unwrap();
    world.write_checkpoints();
    let end = world.log.log_end_offset();
    world.log.close().unwrap();
    let mut log = world
        .dir
        .open_log(&partition(), TOPIC_ID, small_config(), NOW)
        .unwrap();
    assert_eq!(log.log_end_offset(), end);
    assert_eq!(read_all(&mut log).len() as i64, end.get());
    assert!(log.damages().is_empty());
}
