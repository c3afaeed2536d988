//! Finds the memory limit of the process's control group (cgroup).
//!
//! A limit applies to all groups below its own, so the smallest one on the way up counts. In a
//! container, that way ends at the container's group; under systemd, it leads through the slices.

use std::path::{Path, PathBuf};

/// The limit in bytes; `None` if there is none.
#[expect(
    clippy::disallowed_methods,
    reason = "the kernel tells its limits in files"
)]
pub(super) fn limit_bytes() -> Option<u64> {
    smallest_limit(&|path| std::fs::read_to_string(path).ok())
}

/// Returns the text of a file; `None` if it cannot be read.
type ReadFile<'a> = &'a dyn Fn(&Path) -> Option<String>;

/// The two versions of cgroups. A machine may have both, and either may control memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Version {
    One,
    Two,
}

/// A place where a hierarchy of groups is mounted.
struct Mount<'a> {
    version: Version,
    /// The group that the mount shows as its top directory.
    top_group: &'a Path,
    directory: &'a Path,
}

fn smallest_limit(read: ReadFile<'_>) -> Option<u64> {
    let memberships = read(Path::new("/proc/self/cgroup"))?;
    let mounts = read(Path::new("/proc/self/mountinfo"))?;
    let mut limits = Vec::new();
    for mount in mounts.lines().filter_map(Mount::parse) {
        let Some(group) = own_group(&memberships, mount.version) else {
            continue;
        };
        let own = mount.directory_of(group);
        let upwards = own.ancestors();
        for directory in upwards.take_while(|above| above.starts_with(mount.directory)) {
            limits.extend(limit_in(directory, mount.version, read));
        }
    }
    limits.into_iter().min()
}

/// Finds the process's group in lines such as `4:memory:/docker/3f2a` and `0::/system.slice`.
fn own_group(memberships: &str, version: Version) -> Option<&Path> {
    memberships.lines().find_map(|line| {
        let (_hierarchy, rest) = line.split_once(':')?;
        let (controllers, group) = rest.split_once(':')?;
        let matches = match version {
            Version::One => lists_memory(controllers),
            Version::Two => controllers.is_empty(),
        };
        matches.then(|| Path::new(group))
    })
}

fn lists_memory(names: &str) -> bool {
    names.split(',').any(|name| name == "memory")
}

impl<'a> Mount<'a> {
    /// Parses a line such as `40 36 0:36 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory`; `None`
    /// if the mount has no memory limits.
    fn parse(line: &'a str) -> Option<Self> {
        let (mount, filesystem) = line.split_once(" - ")?;
        let filesystem: Vec<_> = filesystem.split(' ').collect();
        let version = match filesystem[..] {
            ["cgroup2", ..] => Version::Two,
            ["cgroup", _source, options] if lists_memory(options) => Version::One,
            _ => return None,
        };
        let mut paths = mount.split(' ').skip(3).map(Path::new);
        Some(Self {
            version,
            top_group: paths.next()?,
            directory: paths.next()?,
        })
    }

    /// The directory of a group. If the mount does not show the group, its top directory is the best
    /// guess: container engines mount the container's own group.
    fn directory_of(&self, group: &Path) -> PathBuf {
        match group.strip_prefix(self.top_group) {
            Ok(below) if !below.starts_with("..") => self.directory.join(below),
            _ => self.directory.to_owned(),
        }
    }
}

/// The limit in a group's directory. Version 2 writes "no limit" as `max`, version 1 as a huge number.
fn limit_in(directory: &Path, version: Version, read: ReadFile<'_>) -> Option<u64> {
    let number_in = |name| read(&directory.join(name))?.trim().parse::<u64>().ok();
    let limits = match version {
        // Above `memory.high`, the process is not killed, but slowed down until it is useless.
        Version::Two => [number_in("memory.max"), number_in("memory.high")],
        Version::One => [
            number_in("memory.limit_in_bytes"),
            inherited_limit(directory, read),
        ],
    };
    limits.into_iter().flatten().min()
}

/// Version 1 also reports the limits of groups that are above the mount, such as that of an ECS task.
fn inherited_limit(directory: &Path, read: ReadFile<'_>) -> Option<u64> {
    let statistics = read(&directory.join("memory.stat"))?;
    let mut lines = statistics.lines();
    let limit = lines.find_map(|line| line.strip_prefix("hierarchical_memory_limit "))?;
    limit.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWO: &str = "30 24 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw";
    const BOTH: &str = "\
        37 36 0:33 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n\
        40 36 0:36 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n\
        46 36 0:42 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw";
    const ONE_IN_CONTAINER: &str =
        "40 36 0:36 /docker/3f2a /sys/fs/cgroup/memory ro master:9 - cgroup cgroup rw,memory";
    const UNLIMITED: &str = "9223372036854771712\n";

    /// The names of `files` are below `/sys/fs/cgroup`.
    #[track_caller]
    fn check(mounts: &str, memberships: &str, files: &[(&str, &str)], expected: Option<u64>) {
        let read = |path: &Path| match path.to_str()? {
            "/proc/self/mountinfo" => Some(mounts.to_owned()),
            "/proc/self/cgroup" => Some(memberships.to_owned()),
            _ => {
                let wanted = path.strip_prefix("/sys/fs/cgroup").ok()?;
                let (_, text) = files.iter().find(|(name, _)| Path::new(name) == wanted)?;
                Some((*text).to_owned())
            }
        };
        assert_eq!(smallest_limit(&read), expected);
    }

    #[test]
    fn a_service_has_the_smallest_limit_of_its_unit_and_slices() {
        let service = "0::/system.slice/klamm.service\n";
        let unit = "system.slice/klamm.service/memory.max";
        let slice = "system.slice/memory.max";
        let other = ("system.slice/other.service/memory.max", "1\n");
        check(TWO, service, &[(unit, "500\n"), other], Some(500));
        check(TWO, service, &[(unit, "500"), (slice, "300")], Some(300));
        check(TWO, service, &[(unit, "200"), (slice, "300")], Some(200));
        check(TWO, service, &[(unit, "max\n"), (slice, "max\n")], None);
        let high = ("system.slice/klamm.service/memory.high", "400\n");
        check(TWO, service, &[(unit, "500\n"), high], Some(400));
    }

    #[test]
    fn version_1_is_found_beside_version_2() {
        let groups = "4:memory:/a/b\n1:cpu:/c\n0::/\n";
        let files = [
            ("memory/a/b/memory.limit_in_bytes", UNLIMITED),
            ("memory/a/memory.limit_in_bytes", "700\n"),
            ("memory/c/memory.limit_in_bytes", "1\n"),
        ];
        check(BOTH, groups, &files, Some(700));
    }

    #[test]
    fn a_container_sees_its_own_group_at_the_top() {
        let top = [("memory.max", "900\n")];
        check(TWO, "0::/\n", &top, Some(900));
        check(TWO, "0::/../elsewhere\n", &top, Some(900));
        let group = "4:memory:/docker/3f2a\n";
        let own = [("memory/memory.limit_in_bytes", "800\n")];
        check(ONE_IN_CONTAINER, group, &own, Some(800));
        let of_task = [
            ("memory/memory.limit_in_bytes", UNLIMITED),
            (
                "memory/memory.stat",
                "rss 5\nhierarchical_memory_limit 600\n",
            ),
        ];
        check(ONE_IN_CONTAINER, group, &of_task, Some(600));
    }
}
