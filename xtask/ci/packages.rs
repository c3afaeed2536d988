//! The Debian packages that tests need. This is the only place that runs `apt-get`.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use crate::command::{CommandResult, run, words};
use crate::steps::PREREQUISITES;

/// A Debian package, and a line of shell that succeeds if the machine has its contents, from any
/// source.
pub(crate) struct Package(&'static str, &'static str);

impl Package {
    pub(crate) fn name(&self) -> &'static str {
        self.0
    }
}

pub(crate) const TOOLCHAIN: &[Package] = &[
    Package("gcc", "command -v cc"),
    Package("g++", "command -v c++"),
    Package("make", "command -v make"),
    // Without these headers, OpenSSL is built from source.
    Package("libssl-dev", "test -f /usr/include/openssl/ssl.h"),
];
pub(crate) const ARM64_COMPILER: Package = Package(
    "crossbuild-essential-arm64",
    "command -v aarch64-linux-gnu-g++",
);
pub(crate) const CHROMIUM: Package = Package("chromium", "command -v chromium");
pub(crate) const CURL: Package = Package("curl", "command -v curl");
pub(crate) const EXT4: Package = Package("e2fsprogs", "command -v mkfs.ext4");
pub(crate) const FAKETIME: Package = Package("faketime", "command -v faketime");
/// With [`FONT_EMOJI`], the only fonts in the console's screenshots.
pub(crate) const FONT: Package = Package(
    "fonts-dejavu-core",
    "test -f /usr/share/fonts/truetype/dejavu/DejaVuSans.ttf",
);
pub(crate) const FONT_EMOJI: Package = Package(
    "fonts-noto-color-emoji",
    "test -f /usr/share/fonts/truetype/noto/NotoColorEmoji.ttf",
);
pub(crate) const GIT: Package = Package("git", "command -v git");
pub(crate) const GO: Package = Package("golang", "command -v go");
pub(crate) const IP: Package = Package("iproute2", "command -v ip");
pub(crate) const JAVA: Package = Package("openjdk-25-jdk-headless", "javac --release 25 --version");
pub(crate) const JQ: Package = Package("jq", "command -v jq");
pub(crate) const KCAT: Package = Package("kcat", "command -v kcat");
pub(crate) const LOGGERS: Package =
    Package("rsyslog and syslog-ng", "test -f target/ci/loggers/done");
pub(crate) const MAVEN: Package = Package("maven", "command -v mvn");
pub(crate) const MMDEBSTRAP: Package = Package("mmdebstrap", "command -v mmdebstrap");
pub(crate) const MOSQUITTO: Package = Package("mosquitto", "test -x /usr/sbin/mosquitto");
pub(crate) const MOSQUITTO_CLIENTS: Package =
    Package("mosquitto-clients", "command -v mosquitto_pub");
pub(crate) const NFT: Package = Package("nftables", "command -v nft");
pub(crate) const NGINX: Package = Package("nginx-light", "test -x /usr/sbin/nginx");
pub(crate) const NODE: Package = Package("npm", "command -v node && command -v npm");
/// For old versions of Kafka, and for Spark.
pub(crate) const OLD_JAVA: Package = Package(
    "default-jdk-headless",
    "test -x /usr/lib/jvm/default-java/bin/javac",
);
pub(crate) const OPENSSL: Package = Package("openssl", "command -v openssl");
pub(crate) const PIP: Package = Package("python3-pip", "python3 -c 'import pip'");
pub(crate) const POSTGRES: Package = Package("postgresql", "ls /usr/lib/postgresql/*/bin/initdb");
pub(crate) const PROMTOOL: Package = Package(
    "promtool",
    "test -x target/ci/promtool || command -v promtool",
);
pub(crate) const PYTHON: Package = Package("python3-venv", "python3 -c 'import ensurepip'");
pub(crate) const QEMU: Package = Package("qemu-user", "command -v qemu-aarch64");
pub(crate) const RPM: Package = Package("rpm", "command -v rpm");
pub(crate) const STRACE: Package = Package("strace", "command -v strace");
pub(crate) const SYSTEMD: Package = Package("systemd", "command -v systemd-analyze");
pub(crate) const UTIL_LINUX: Package = Package("util-linux", "command -v setpriv");
pub(crate) const VALGRIND: Package = Package("valgrind", "command -v valgrind");

/// Before Debian 13, promtool is in the package `prometheus`, whose installation starts a server.
const UNPACK_PROMTOOL: &str = "set -e; mkdir -p target/ci/unpacked; cd target/ci/unpacked; \
    apt-get download --quiet=2 promtool || apt-get download --quiet=2 prometheus; \
    dpkg-deb --extract *.deb .; mv usr/bin/promtool ..; cd ..; rm -r unpacked";
/// The two conflict, and either would become the machine's logger. They are unpacked with the libraries that it lacks.
const UNPACK_LOGGERS: &str = "set -e; mkdir -p target/ci/loggers; cd target/ci/loggers; \
    for names in 'rsyslog rsyslog-kafka' 'syslog-ng-core syslog-ng-mod-http'; do \
    apt-get download --quiet=2 $(apt-get install --simulate --reinstall --no-install-recommends $names | \
    awk '/^Inst/ {print $2}'); done; \
    for file in *.deb; do dpkg-deb --extract $file .; done; rm *.deb; touch done";
/// The packages that are not installed, each with the line of shell that unpacks it.
const UNPACKED: [(&str, &str); 2] = [(PROMTOOL.0, UNPACK_PROMTOOL), (LOGGERS.0, UNPACK_LOGGERS)];
const INSTALL_LIMIT: Duration = Duration::from_secs(10 * 60);

/// The names of the packages that this machine lacks.
pub(crate) fn missing<'a>(packages: impl Iterator<Item = &'a Package>) -> Vec<&'static str> {
    let packages: BTreeSet<_> = packages.map(|package| (package.0, package.1)).collect();
    let succeeds = |line| shell(line).output().is_ok_and(|done| done.status.success());
    let missing = packages.into_iter().filter(|(_, probe)| !succeeds(probe));
    missing.map(|(name, _)| name).collect()
}

/// Installs the missing packages, if this process runs as root. Returns the commands' results.
pub(crate) fn install<'a>(packages: impl Iterator<Item = &'a Package>) -> Vec<CommandResult> {
    let missing = missing(packages);
    if missing.is_empty() || !is_root() {
        return Vec::new();
    }
    // Package lists may be outdated or missing. Even after a failed update they are sometimes
    // usable.
    let mut commands = vec![words("apt-get update --quiet=2")];
    let (unpacked, installed): (Vec<_>, Vec<_>) = missing
        .into_iter()
        .partition(|name| UNPACKED.iter().any(|(other, _)| other == name));
    if !installed.is_empty() {
        let mut install =
            words("apt-get install --quiet=2 -o=Dpkg::Use-Pty=0 --yes --no-install-recommends");
        install
            .args(installed)
            .env("DEBIAN_FRONTEND", "noninteractive");
        commands.push(install);
    }
    commands.extend(
        UNPACKED
            .iter()
            .filter(|(name, _)| unpacked.contains(name))
            .map(|(_, line)| shell(line)),
    );
    let commands = commands.into_iter();
    commands
        .map(|command| run(PREREQUISITES, command, INSTALL_LIMIT))
        .collect()
}

fn shell(line: &str) -> Command {
    let mut shell = words("sh -c");
    shell.arg(line);
    shell
}

/// Whether this process runs as root, which owns its `/proc/self` then.
fn is_root() -> bool {
    use std::os::unix::fs::MetadataExt;
    std::fs::metadata("/proc/self").is_ok_and(|metadata| metadata.uid() == 0)
}
