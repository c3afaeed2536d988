//! Starts the recurring tasks of a partition, and records their results. Each task runs at most once at a time.

use std::fmt::Display;
use std::rc::Rc;
use std::time::Duration;

use klamm_data_plane::tasks;

use super::archiver::Archiver;
use super::local_state::ArchivedPartition;
use super::open_archive::OpenArchive;
use super::task_status::TaskStatus;

/// How often the worker checks which tasks are due.
pub const INTERVAL: Duration = Duration::from_secs(1);

/// Selects one of a partition's tasks.
type TaskSelector = fn(&ArchivedPartition) -> &TaskStatus;

/// Starts a task and notes its result, unless it is running already, or its retry is not due yet.
pub(crate) fn start_task<E: Display>(
    archiver: &Rc<Archiver>,
    archive: &Rc<OpenArchive>,
    partition: &Rc<ArchivedPartition>,
    status_of: TaskSelector,
    task: impl AsyncFnOnce(&Rc<Archiver>, &OpenArchive, &Rc<ArchivedPartition>) -> Result<(), E>
    + 'static,
) {
    let status = status_of(partition);
    if status.is_backing_off(archiver.shard.clock.now()) || status.is_running.replace(true) {
        return;
    }
    let archiver = archiver.clone();
    let archive = archive.clone();
    let running = TaskGuard {
        partition: partition.clone(),
        status_of,
    };
    tasks::spawn(async move {
        let partition = &running.partition;
        let result = task(&archiver, &archive, partition).await;
        let status = status_of(partition);
        let now = archiver.shard.clock.now();
        match result {
            Ok(()) => status.note_success(partition.id()),
            // Another replica is the leader now and continues the task.
            Err(_) if !partition.driver().is_leader() || partition.is_deleted() => {}
            Err(error) => status.note_failure(partition.id(), now, error.to_string()),
        }
    });
}

/// Marks a task as running until this is dropped.
struct TaskGuard {
    partition: Rc<ArchivedPartition>,
    status_of: TaskSelector,
}

impl Drop for TaskGuard {
    fn drop(&mut self) {
        (self.status_of)(&self.partition).is_running.set(false);
    }
}
