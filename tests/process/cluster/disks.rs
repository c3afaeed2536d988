//! A disk for a broker that can lose its power, fill up and fail: ext4 on a loop device. The
//! device's sparse file lies in a small tmpfs.

use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::fs::{FallocateFlags, fallocate};

use crate::needs;
use crate::support::TempDir;

/// Size of the tmpfs. The disk must fit in it with room for the filesystem's own data.
const POOL_MIB: u32 = 512;
const DISK_MIB: u32 = 448;
/// Stops a filesystem like a power loss: data in memory is not written, not even the filesystem's
/// journal.
const SHUT_DOWN: &str = "\
import fcntl, os, struct, sys
NO_LOG_FLUSH = 2
EXT4_IOC_SHUTDOWN = 0x8004587D
fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), EXT4_IOC_SHUTDOWN, struct.pack('I', NO_LOG_FLUSH))
";
const PROGRAMS: [&str; 5] = ["mkfs.ext4", "e2fsck", "mount", "umount", "python3"];

/// A filesystem that is mounted at the broker's data directory until it is dropped.
pub(crate) struct Disk {
    pool: PathBuf,
    mounted_at: PathBuf,
}

/// Skips the test unless this machine can mount such disks, and slow them down.
pub(crate) fn require() {
    PROGRAMS.into_iter().for_each(needs::program);
    needs::tracing();
    remove_left_over();
    let dir = TempDir::new();
    // The disk is unmounted again immediately.
    if let Err(problem) = Disk::try_mount(&dir) {
        needs::skip(&format!("needs loop devices: {problem}"));
    }
}

/// Unmounts disks of killed test runs. The last mount comes first, because a disk is mounted from a
/// file in another mount.
fn remove_left_over() {
    let prefix = std::env::temp_dir().join("klamm-binary-");
    let prefix = prefix.to_string_lossy();
    let mounts = std::fs::read_to_string("/proc/mounts").unwrap_or_default();
    for line in mounts.lines().rev() {
        let path = line.split(' ').nth(1).unwrap_or_default();
        let rest = path.strip_prefix(prefix.as_ref());
        let process = rest.and_then(|rest| rest.split('-').next());
        if process.is_some_and(|id| !Path::new("/proc").join(id).exists()) {
            let _ = run("umount", ["--lazy"], &[&PathBuf::from(path)]);
        }
    }
}

impl Disk {
    pub(crate) fn mount(dir: &TempDir) -> Self {
        Self::try_mount(dir).unwrap_or_else(|problem| panic!("{problem}"))
    }

    fn try_mount(dir: &TempDir) -> Result<Self, String> {
        let disk = Self {
            pool: dir.join("pool"),
            mounted_at: dir.data(),
        };
        for folder in [&disk.pool, &disk.mounted_at] {
            std::fs::create_dir_all(folder).map_err(|error| error.to_string())?;
        }
        let size = format!("size={POOL_MIB}m");
        run(
            "mount",
            ["-t", "tmpfs", "-o", &size, "tmpfs"],
            &[&disk.pool],
        )?;
        let image = disk.image();
        let file = std::fs::File::create(&image).map_err(|error| error.to_string())?;
        let bytes = u64::from(DISK_MIB) << 20;
        file.set_len(bytes).map_err(|error| error.to_string())?;
        run("mkfs.ext4", ["-q", "-F"], &[&image])?;
        disk.attach()?;
        Ok(disk)
    }

    /// Discards all unsynced data. The broker must have ended: if ext4 is shut down during an
    /// `fdatasync`, the call can succeed although its data is lost. The broker would acknowledge
    /// records that a real power loss would not have let it acknowledge.
    pub(crate) fn cut_power(&self) {
        run("python3", ["-c", SHUT_DOWN], &[&self.mounted_at]).expect("ext4 can be shut down");
    }

    /// Makes all further writes of the device fail, and thereby the fsync that waits for them.
    pub(crate) fn fail(&self) {
        fill(&self.pool.join("filler"));
    }

    /// Fills the disk completely.
    pub(crate) fn fill(&self) {
        fill(&self.filler());
    }

    pub(crate) fn free(&self) {
        // The disk may not have been filled.
        let _ = std::fs::remove_file(self.filler());
    }

    /// Repairs and mounts the disk again, as after the return of power or with a working device. No
    /// process may use it.
    pub(crate) fn replug(&self) {
        run("umount", [], &[&self.mounted_at]).expect("nobody uses it");
        let _ = std::fs::remove_file(self.pool.join("filler"));
        // e2fsck reports repairs with its exit status.
        let _ = run("e2fsck", ["-f", "-y"], &[&self.image()]);
        self.attach().expect("the disk is as it was");
        self.free();
        self.boot_anew();
    }

    /// Makes the broker believe that the machine has restarted. After a real power loss it would
    /// have, and this is how a broker detects that the page cache was lost.
    fn boot_anew(&self) {
        let path = self.mounted_at.join("klamm.boot");
        let Ok(text) = std::fs::read_to_string(&path) else {
            return;
        };
        let lines = text.lines().map(|line| match line.starts_with("boot.id=") {
            true => "boot.id=00000000-0000-4000-8000-000000000000\n".to_owned(),
            false => format!("{line}\n"),
        });
        std::fs::write(path, lines.collect::<String>()).expect("the disk takes a file");
    }

    fn attach(&self) -> Result<(), String> {
        run("mount", ["-o", "loop"], &[&self.image(), &self.mounted_at])
    }

    fn image(&self) -> PathBuf {
        self.pool.join("image")
    }

    fn filler(&self) -> PathBuf {
        self.mounted_at.join("filler")
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        if needs::is_failing() {
            // Keep the directory's content for inspection; the disk itself is unmounted.
            let kept = self.pool.with_file_name("kept");
            let _ = run(
                "cp",
                ["--archive", "--sparse=always"],
                &[&self.mounted_at, &kept],
            );
        }
        for folder in [&self.mounted_at, &self.pool] {
            // The disk may never have been mounted.
            let _ = run("umount", ["--lazy"], &[folder]);
        }
    }
}

/// Grows a file until the filesystem is full. Its blocks are only allocated: if they were written,
/// ext4 would make the broker's writes wait until hundreds of megabytes have reached the device.
fn fill(path: &Path) {
    let filler = std::fs::File::create(path).expect("it can be made");
    let mut end = 0;
    let mut bytes = 1 << 20;
    while bytes > 0 {
        match fallocate(&filler, FallocateFlags::empty(), end, bytes) {
            Ok(()) => end += bytes,
            Err(_) => bytes /= 2,
        }
    }
}

fn run<const N: usize>(program: &str, words: [&str; N], paths: &[&PathBuf]) -> Result<(), String> {
    let output = Command::new(program).args(words).args(paths).output();
    let output = output.map_err(|error| format!("{program}: {error}"))?;
    match output.status.success() {
        true => Ok(()),
        false => {
            let said = String::from_utf8_lossy(&output.stderr);
            Err(format!("{program} {words:?} {paths:?}: {}", said.trim()))
        }
    }
}
