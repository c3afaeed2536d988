//! A disk of a few MiB in memory. It is mounted in a private namespace that ends with its
//! processes, so that nothing remains after a test.

use std::path::PathBuf;
use std::process::Command;

use crate::broker::{Broker, serve};
use crate::needs;
use crate::process::{Process, command};
use crate::support::TempDir;

/// A mounted disk; unmounted when dropped.
pub(crate) struct SmallDisk {
    pub(crate) dir: TempDir,
    holder: Process,
}

impl SmallDisk {
    pub(crate) fn mount(mebibytes: u32) -> Self {
        let dir = TempDir::new();
        needs::user_namespaces();
        let mut unshare = command("unshare");
        unshare.current_dir(dir.path());
        unshare.args(["--mount", "--map-root-user", "sh", "-c"]);
        unshare.arg(format!(
            "mkdir data && mount -t tmpfs -o size={mebibytes}m tmpfs data && \
             echo mounted >&2 && exec sleep infinity"
        ));
        let holder = Process::start(unshare);
        holder.says("mounted");
        Self { dir, holder }
    }

    /// Wraps a command so that it runs in the namespace with the disk.
    pub(crate) fn command(&self, plain: &Command) -> Command {
        let mut nsenter = command("nsenter");
        let holder = self.holder.id().to_string();
        nsenter.args([
            "--user",
            "--preserve-credentials",
            "--mount",
            "--target",
            &holder,
        ]);
        let dir = self.dir.path().to_str().expect("the path is text");
        nsenter.args([&format!("--wd={dir}"), "--"]);
        nsenter.arg(plain.get_program()).args(plain.get_args());
        nsenter
    }

    pub(crate) fn start(&self, settings: &[(&str, &str)]) -> Broker {
        Broker::run(self.command(&serve(&self.dir, settings)))
    }

    /// Returns the path of a file on the disk, as visible from this process.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        let root = PathBuf::from(format!("/proc/{}/root", self.holder.id()));
        let data = self.dir.data();
        root.join(data.strip_prefix("/").expect("it is absolute"))
            .join(name)
    }

    /// Fills the disk completely.
    pub(crate) fn fill(&self) {
        let mut bytes = 1 << 20;
        let mut filler = std::fs::File::create(self.path("filler")).expect("it can be made");
        let zeros = vec![0; bytes];
        while bytes > 0 {
            match std::io::Write::write(&mut filler, &zeros[..bytes]) {
                Ok(_) => {}
                Err(_) => bytes /= 2,
            }
        }
    }

    /// Fills the disk until this percentage is in use.
    pub(crate) fn fill_to(&self, percent: u64) {
        let found = rustix::fs::statvfs(self.path("")).expect("it is mounted");
        let filler = self.path("filler");
        let there = std::fs::metadata(&filler).map_or(0, |file| file.len());
        let keep = found.f_blocks * found.f_frsize * (100 - percent) / 100;
        let bytes = there + (found.f_bavail * found.f_frsize).saturating_sub(keep);
        std::fs::write(filler, vec![0; bytes as usize]).expect("there is enough space");
    }

    /// Fills the space that has become free since.
    pub(crate) fn fill_on(&self) {
        let path = self.path("filler");
        let other = self.path("other-filler");
        std::fs::rename(path, other).expect("it can be renamed");
        self.fill();
    }

    /// Frees this number of bytes of a disk that was filled.
    pub(crate) fn free_some(&self, bytes: u64) {
        let filler = std::fs::File::options()
            .write(true)
            .open(self.path("filler"));
        let filler = filler.expect("it exists");
        let length = filler.metadata().expect("it exists").len();
        filler.set_len(length - bytes).expect("it can be cut");
    }

    pub(crate) fn free(&self) {
        std::fs::remove_file(self.path("filler")).expect("it exists");
    }

    /// The free space in bytes.
    pub(crate) fn available(&self) -> u64 {
        let found = rustix::fs::statvfs(self.path("")).expect("it is mounted");
        found.f_bavail * found.f_frsize
    }
}
