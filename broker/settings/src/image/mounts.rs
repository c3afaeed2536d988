//! The mounts of a container, which decide how long a directory's content lasts.

use std::path::{Path, PathBuf};

use super::Image;
use crate::source::read_text;

/// Engines name an anonymous volume by this many hexadecimal digits.
const ANONYMOUS_NAME_LENGTH: usize = 64;

/// From the worst place for records to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Medium {
    /// The content ends with the container.
    Container,
    /// Compose passes it on when it replaces the container, but not after `down`.
    AnonymousVolume,
    /// A `tmpfs` or an `emptyDir`, which the user has chosen.
    Temporary,
    /// Anything else that the user has mounted.
    Volume,
}

pub(super) struct Mounts(Vec<Mount>);

struct Mount {
    point: PathBuf,
    medium: Medium,
}

impl Mounts {
    pub(super) fn medium_of(&self, dir: &Path) -> Medium {
        let dir = std::path::absolute(dir).unwrap_or_default();
        let above = self.0.iter().filter(|mount| dir.starts_with(&mount.point));
        let nearest = above.max_by_key(|mount| mount.point.components().count());
        nearest.map_or(Medium::Container, |mount| mount.medium)
    }
}

impl Image<'_> {
    pub(super) fn mounts(self) -> Mounts {
        let table = read_text(&self.root.join("proc/self/mountinfo")).unwrap_or_default();
        Mounts(
            table
                .lines()
                .filter_map(|line| self.parse_mount(line))
                .collect(),
        )
    }

    /// See `proc_pid_mountinfo(5)`.
    fn parse_mount(self, line: &str) -> Option<Mount> {
        let fields: Vec<_> = line.split(' ').collect();
        let [_id, _parent, _device, source, point, ..] = fields[..] else {
            return None;
        };
        let is_in_memory = line.contains(" - tmpfs ");
        let medium = match point {
            "/" => Medium::Container,
            // It goes with a read-only root, and says nothing about where records belong.
            "/tmp" if is_in_memory => Medium::Container,
            _ if is_in_memory || source.contains("kubernetes.io~empty-dir") => Medium::Temporary,
            _ if is_anonymous(source) => Medium::AnonymousVolume,
            _ => Medium::Volume,
        };
        let point = point.trim_start_matches('/').replace(r"\040", " ");
        Some(Mount {
            point: self.root.join(point),
            medium,
        })
    }
}

fn is_anonymous(source: &str) -> bool {
    let name = source.trim_end_matches("/_data").rsplit_once("/volumes/");
    name.is_some_and(|(_, name)| {
        name.len() == ANONYMOUS_NAME_LENGTH && name.bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}
