//! Copying the log to other replicas: creating its manifest, and reading its files.
//!
//! Only tickets block on the disk. They open files by name, and compaction can replace a file
//! meanwhile. So the bytes count only if, both before *and* after reading, the log has the listed
//! segment and no compaction is replacing it.

use std::path::PathBuf;

use bytes::Bytes;
use klamm_model::raft::MetaEntry;
use klamm_model::{LogIndex, Offset};

use super::{Log, LogLocation, OfflineError, next_data_index, read, snapshots};
use crate::copy::{
    CopiedSegment, CopyEnd, LogManifest, MANIFEST_BYTES_MAX, ManifestError, Part, PartError,
    WantedPart,
};
use crate::disk::{DiskError, OpenMode};
use crate::journal::Anchor;
use crate::segment::residency::{TryLoadError, WaitPolicy};
use crate::segment::walk::WrittenBytes;
use crate::segment::{Segment, file_name};

/// Creates a manifest, on any thread.
#[derive(Debug)]
pub struct ManifestTicket {
    place: LogLocation,
    anchor: Anchor,
    metas: Vec<MetaEntry>,
    /// The segments of the copy. The last one may still include entries after `through`.
    segments: Vec<CopiedSegment>,
    has_snapshot: Vec<bool>,
    /// End offset of the last segment in the log.
    last_end: Offset,
    through: CopyEnd,
    /// Whether `through` is the log's last entry.
    is_whole: bool,
}

impl Log {
    /// Begins to create a manifest of the log up to and including the entry `through`, which must
    /// be committed. The ticket can run on any thread, and the log can be used meanwhile.
    pub fn begin_manifest(&self, through: LogIndex) -> Result<ManifestTicket, ManifestError> {
        self.online()?;
        let before_first = LogIndex(self.first_index().0 - 1);
        if !(before_first..=self.last_index()).contains(&through) {
            return Err(ManifestError::NotThere {
                through,
                first_index: self.first_index(),
                last_index: self.last_index(),
            });
        }
        if self.swapping.is_some() {
            return Err(ManifestError::Gone);
        }
        let is_whole = through == self.last_index();
        let last = match is_whole {
            true => self.segments.len() - 1,
            false => self.segment_of_index(through.next()),
        };
        let segments = &self.segments[..=last];
        if let Some((segment, hole)) = first_hole(segments) {
            return Err(ManifestError::Damaged(read::damage(segment, hole)));
        }
        let has_snapshot = |segment: &Segment| self.snapshots.contains(&segment.base_offset());
        Ok(ManifestTicket {
            place: self.place.clone(),
            anchor: self.anchor(),
            metas: self.metas_through(through),
            has_snapshot: segments.iter().map(has_snapshot).collect(),
            last_end: segments[last].end_offset(),
            segments: segments.iter().map(copied).collect(),
            through: CopyEnd {
                index: through,
                term: self.term_at(through),
                // Replaced by `find_end` if the segment continues after `through`.
                offset: segments[last].end_offset(),
            },
            is_whole,
        })
    }

    /// Like [`begin_manifest`](Self::begin_manifest), but also runs the ticket. Blocks on the disk.
    pub fn manifest(&self, through: LogIndex) -> Result<LogManifest, ManifestError> {
        self.begin_manifest(through)?.run()
    }

    /// The manifest of an empty log that ends where the entries of this one begin. A replica with such a
    /// log can receive all of them from its leader.
    pub fn manifest_of_start(&self) -> LogManifest {
        let offset = self.whole_from();
        let anchor = Anchor {
            first_offset: offset,
            log_start_offset: offset,
            compacted: None,
            ..self.anchor()
        };
        let metas = self.metas_through(LogIndex(anchor.first_index.0 - 1));
        LogManifest::empty(anchor, metas)
    }

    fn anchor(&self) -> Anchor {
        let known = self.raft.anchor.as_ref();
        Anchor {
            first_index: self.first_index(),
            prev_term: self.prev_term(),
            first_offset: self.segments[0].base_offset(),
            log_start_offset: self.log_start,
            compacted: known.and_then(|anchor| anchor.compacted.clone()),
            members: self.anchored_members(),
        }
    }

    fn metas_through(&self, through: LogIndex) -> Vec<MetaEntry> {
        let metas = self.raft.metas.iter();
        let metas = metas.take_while(|meta| meta.index <= through);
        metas.cloned().collect()
    }

    /// Begins to read bytes of a copy. Run the ticket on any thread, then pass the result to
    /// [`part_read`](Self::part_read).
    pub fn begin_read_part(&self, wanted: &WantedPart) -> Result<PartTicket, PartError> {
        let segment = wanted.segment;
        let position = wanted.position;
        let base_offset = segment.base_offset;
        let size = segment.part_bytes(wanted.part);
        let Some(left) = size.and_then(|size| size.checked_sub(position)) else {
            return Err(PartError::NotListed {
                base_offset,
                position,
            });
        };
        let of_this_directory = wanted.directory_id == self.place.directory_id;
        if !of_this_directory || !self.still_has(&segment)? {
            return Err(PartError::Gone { base_offset });
        }
        let name = file_name(base_offset, wanted.part.suffix());
        let length = left.min(wanted.length_max.into());
        Ok(PartTicket {
            path: self.place.directory.join(name),
            place: self.place.clone(),
            segment,
            position,
            length: usize::try_from(length).expect("at most length_max, which is a u32"),
        })
    }

    /// Returns the bytes that a ticket has read, if they still belong to the copy.
    pub fn part_read(&self, read: PartRead) -> Result<Bytes, PartError> {
        let base_offset = read.segment.base_offset;
        if !self.still_has(&read.segment)? {
            return Err(PartError::Gone { base_offset });
        }
        match read.result {
            // A producer snapshot can be removed before its segment is.
            Err(error) if error.is_not_found() => Err(PartError::Gone { base_offset }),
            result => result.map_err(PartError::Unreadable),
        }
    }

    /// Like [`begin_read_part`](Self::begin_read_part), but for a part listed in `manifest`, and
    /// runs the ticket. Blocks on the disk.
    pub fn read_part(
        &self,
        manifest: &LogManifest,
        base_offset: Offset,
        part: Part,
        (position, length_max): (u64, u32),
    ) -> Result<Bytes, PartError> {
        let wanted = manifest.wanted_part(base_offset, part, (position, length_max));
        let wanted = wanted.ok_or(PartError::NotListed {
            base_offset,
            position,
        })?;
        let ticket = self.begin_read_part(&wanted)?;
        self.part_read(ticket.run())
    }

    /// Whether the log still has a segment as it was listed.
    fn still_has(&self, listed: &CopiedSegment) -> Result<bool, OfflineError> {
        self.online()?;
        let base_offset = listed.base_offset;
        if self.is_being_replaced(base_offset) {
            return Ok(false);
        }
        let at = self
            .segments
            .binary_search_by_key(&base_offset, Segment::base_offset);
        Ok(at.is_ok_and(|at| {
            let segment = &self.segments[at];
            segment.generation() == listed.generation && segment.length() >= listed.log_bytes
        }))
    }
}

fn copied(segment: &Segment) -> CopiedSegment {
    CopiedSegment {
        base_offset: segment.base_offset(),
        base_index: segment.base_index(),
        generation: segment.generation(),
        log_bytes: segment.length(),
        snapshot_bytes: None,
    }
}

fn first_hole(segments: &[Segment]) -> Option<(&Segment, &crate::segment::Hole)> {
    let mut holes = segments.iter().filter_map(|segment| {
        let hole = segment.holes().first()?;
        Some((segment, hole))
    });
    holes.next()
}

impl ManifestTicket {
    /// Finds the end of the last entry, and the size of the producer snapshots. Blocks on the disk.
    pub fn run(mut self) -> Result<LogManifest, ManifestError> {
        if !self.is_whole {
            self.find_end()?;
        }
        for at in 0..self.segments.len() {
            if self.has_snapshot[at] {
                let length = self.snapshot_bytes(self.segments[at].base_offset);
                self.segments[at].snapshot_bytes = length.map_err(unreadable)?;
            }
        }
        let end = self.through;
        // The log start offset may have been raised beyond the last entry of the copy.
        self.anchor.log_start_offset = self.anchor.log_start_offset.min(end.offset);
        let directory_id = self.place.directory_id;
        let manifest = LogManifest::new(directory_id, self.anchor, self.metas, self.segments, end)
            .map_err(ManifestError::Unsound)?;
        let bytes = manifest.encode().len();
        match bytes > MANIFEST_BYTES_MAX {
            true => Err(ManifestError::TooLarge {
                bytes,
                max: MANIFEST_BYTES_MAX,
            }),
            false => Ok(manifest),
        }
    }

    /// Shortens the last segment so that it ends with the entry `through`.
    fn find_end(&mut self) -> Result<(), ManifestError> {
        let last = self.segments.len() - 1;
        let segment = self.segments[last];
        let mut position = 0;
        let mut expected = segment.base_offset;
        if let Some(mut index) = segment.base_index
            && index <= self.through.index
        {
            let written = self.open(&segment).map_err(unreadable)?;
            while index <= self.through.index && position < segment.log_bytes {
                let header = written.header(position, expected).map_err(load_failed)?;
                let Some(header) = header else {
                    // Compaction has just replaced it, or it is damaged.
                    return Err(ManifestError::Damaged(crate::log::Damage {
                        file: self.path(&segment, Part::Log),
                        position,
                        first_offset: expected,
                        next_offset: self.last_end,
                    }));
                };
                position += header.size_bytes() as u64;
                expected = header.last_offset().plus(1);
                index = next_data_index(&self.metas, index);
            }
        }
        self.through.offset = expected;
        let segment = &mut self.segments[last];
        segment.log_bytes = position;
        segment.base_index = segment.base_index.filter(|_| position > 0);
        Ok(())
    }

    fn open(&self, segment: &CopiedSegment) -> Result<WrittenBytes, DiskError> {
        let path = self.path(segment, Part::Log);
        let file = self.place.disk.open(&path, OpenMode::Existing)?;
        if file.length()? < segment.log_bytes {
            // A new segment with the same name has replaced it.
            return Err(DiskError::NotFound { path });
        }
        let length = segment.log_bytes;
        let mapping = file.map_read_only(length as usize)?;
        let at = (self.place.directory.clone(), segment.base_offset);
        Ok(WrittenBytes::new(
            mapping,
            length,
            length,
            WaitPolicy::Here,
            at,
        ))
    }

    /// Size of a producer snapshot; `None` if a power loss has torn it, which makes it useless.
    fn snapshot_bytes(&self, base_offset: Offset) -> Result<Option<u64>, DiskError> {
        let bytes = snapshots::read_whole(&self.place, base_offset)?;
        Ok(bytes.map(|bytes| bytes.len() as u64))
    }

    fn path(&self, segment: &CopiedSegment, part: Part) -> PathBuf {
        let name = file_name(segment.base_offset, part.suffix());
        self.place.directory.join(name)
    }
}

fn load_failed(error: TryLoadError) -> ManifestError {
    unreadable(error.into())
}

fn unreadable(error: DiskError) -> ManifestError {
    match error.is_not_found() {
        true => ManifestError::Gone,
        false => ManifestError::Unreadable(error),
    }
}

/// Reads bytes of a copy, on any thread.
#[derive(Debug)]
#[must_use = "nothing is read until the ticket runs"]
pub struct PartTicket {
    place: LogLocation,
    path: PathBuf,
    segment: CopiedSegment,
    position: u64,
    length: usize,
}

/// The result of a [`PartTicket`], to be passed to [`Log::part_read`].
#[derive(Debug)]
#[must_use = "Log::part_read checks whether the bytes belong to the copy"]
pub struct PartRead {
    segment: CopiedSegment,
    result: Result<Bytes, DiskError>,
}

impl PartTicket {
    /// Number of bytes that the ticket reads.
    pub fn size_bytes(&self) -> usize {
        self.length
    }

    /// Reads the bytes. Blocks on the disk.
    pub fn run(self) -> PartRead {
        PartRead {
            segment: self.segment,
            result: self.read(),
        }
    }

    fn read(&self) -> Result<Bytes, DiskError> {
        let file = self.place.disk.open(&self.path, OpenMode::Existing)?;
        let mut bytes = vec![0; self.length];
        let read = file.read_at(&mut bytes, self.position)?;
        match read == self.length {
            true => Ok(Bytes::from(bytes)),
            // A new file with the same name has replaced it.
            false => Err(DiskError::NotFound {
                path: self.path.clone(),
            }),
        }
    }
}
