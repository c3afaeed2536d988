//! Closing a log cleanly, so that the next start needs no recovery.

use super::{AppendError, Log};
use crate::disk::DiskError;

impl Log {
    /// Writes and syncs everything. The log cannot be used afterwards.
    pub fn close(&mut self) -> Result<(), AppendError> {
        self.online()?;
        assert!(!self.is_appending(), "no append is in progress");
        if let Err(error) = self.write_end() {
            return Err(self.remember_offline(AppendError::of(error)));
        }
        let end = self.end();
        let journal = &self.place.journal;
        let noted = journal.closed_at(self.place.group, end.offset, self.next_index);
        self.check_journaled(noted)?;
        if let Err(error) = self.sync_whole() {
            return Err(self.go_offline(error).into());
        }
        self.closed = true;
        Ok(())
    }

    fn write_end(&mut self) -> Result<(), DiskError> {
        self.settle_derived_files()?;
        let disk = self.disk();
        self.active_mut().seal(&*disk)?;
        self.take_snapshot()?;
        self.save_checksums(self.segments.len() - 1)?;
        if let Some(spare) = self.spare.take() {
            disk.remove_file(&spare.path)?;
        }
        super::write_epochs(&self.place, &self.epochs)
    }

    /// Syncs all files: segments, indexes, and those of an outstanding ticket.
    fn sync_whole(&mut self) -> Result<(), DiskError> {
        let disk = self.disk();
        let mut files = self.durable.take_extra();
        for segment in &mut self.segments {
            segment.flush_indexes(&*disk)?;
            segment.take_unsynced(&*disk, true, &mut files)?;
        }
        for file in files {
            file.sync_data()?;
        }
        disk.sync_dir(&self.place.directory)?;
        let end = self.end();
        self.durable.closed(end);
        Ok(())
    }
}
