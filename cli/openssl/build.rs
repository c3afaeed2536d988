//! Finds the system's OpenSSL, or builds the parts that librdkafka needs.
//!
//! The original crate builds all of OpenSSL, which takes a third of Klamm's build time. librdkafka
//! needs only a TLS client, hashes and PKCS#12, and most build machines already have OpenSSL.
#![expect(
    clippy::disallowed_methods,
    reason = "cargo speaks to build scripts through the environment and files"
)]

use std::path::{Path, PathBuf};
use std::process::Command;

use cc::Tool;

/// Does not compile if OpenSSL is too old. Linking it needs most of the library.
const PROBE: &str = "
#include <openssl/ssl.h>
#if OPENSSL_VERSION_NUMBER < 0x30000000L
#error too old
#endif
int main(void) { return !SSL_CTX_new(TLS_client_method()); }
";

/// Parts that a TLS client never uses, by their names in OpenSSL's `Configure`.
const LEFT_OUT: &[&str] = &[
    // Programs, documentation, tests, and modules that are loaded at run time.
    "apps",
    "docs",
    "module",
    "shared",
    "tests",
    // Protocols other than TLS.
    "cmp",
    "cms",
    "comp",
    "ct",
    "dtls",
    "http",
    "ocsp",
    "quic",
    "srp",
    "srtp",
    "ssl3",
    "ts",
    "zlib",
    // Algorithms that no broker requires.
    "argon2",
    "aria",
    "bf",
    "camellia",
    "cast",
    "gost",
    "idea",
    "lms",
    "md2",
    "md4",
    "mdc2",
    "ml-dsa",
    "rc5",
    "rmd160",
    "seed",
    "siphash",
    "siv",
    "slh-dsa",
    "sm2",
    "sm3",
    "sm4",
    "weak-ssl-ciphers",
    "whirlpool",
];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let out = PathBuf::from(variable("OUT_DIR"));
    let compiler = cc::Build::new().get_compiler();
    // Some key stores need old algorithms. The system's library loads them from files, which a
    // static binary cannot do, so they are built in.
    let features = std::env::var("CARGO_CFG_TARGET_FEATURE").unwrap_or_default();
    let is_static = features.split(',').any(|feature| feature == "crt-static");
    if is_static || !link_system_library(&out, &compiler) {
        build(&out, &compiler);
    }
}

/// Links the system's OpenSSL. Returns `false` if there is none. Prefers static archives, so that
/// the binary also runs on machines without OpenSSL.
fn link_system_library(out: &Path, compiler: &Tool) -> bool {
    let source = out.join("probe.c");
    std::fs::write(&source, PROBE).expect("cargo gives a folder to write to");
    let links = |libraries: [&str; 2]| {
        let mut link = compiler.to_command();
        link.arg(&source).arg("-o").arg(out.join("probe"));
        let ended = link.args(libraries).output();
        ended.is_ok_and(|ended| ended.status.success())
    };
    if links(["-l:libssl.a", "-l:libcrypto.a"]) {
        let archives = ["libssl.a", "libcrypto.a"].map(|name| place_of(name, compiler));
        for archive in &archives {
            // Link again after the system was updated.
            println!("cargo::rerun-if-changed={}", archive.display());
        }
        link("static", archives[0].parent());
    } else if links(["-lssl", "-lcrypto"]) {
        link("dylib", None);
    } else {
        return false;
    }
    true
}

/// Returns the path at which the linker finds a library.
fn place_of(name: &str, compiler: &Tool) -> PathBuf {
    let mut ask = compiler.to_command();
    let answer = ask.arg(format!("-print-file-name={name}")).output();
    let answer = answer.expect("the compiler has just worked").stdout;
    PathBuf::from(String::from_utf8_lossy(&answer).trim())
}

/// Builds the parts of OpenSSL that librdkafka needs.
fn build(out: &Path, compiler: &Tool) {
    let work = out.join("build");
    let root = out.join("openssl");
    // An earlier attempt may have left files.
    let _ = std::fs::remove_dir_all(&work);
    std::fs::create_dir_all(&work).expect("cargo gives a folder to write to");
    let mut configure = Command::new("perl");
    configure
        .arg(openssl_src::source_dir().join("Configure"))
        .arg(format!("linux-{}", variable("CARGO_CFG_TARGET_ARCH")))
        .arg(format!("--prefix={}", root.display()))
        .args(["--libdir=lib", "--openssldir=/usr/local/ssl"])
        .args(LEFT_OUT.iter().map(|part| format!("no-{part}")))
        // `-O1` is enough, because all code that has to be fast is written in assembly language.
        .args(["-O1", "-fPIC", "-ffunction-sections", "-fdata-sections"])
        .env("CC", compiler.path());
    run(configure.current_dir(&work));
    for goal in ["build_libs", "install_dev"] {
        let mut make = Command::new("make");
        // Use cargo's limit for parallel jobs.
        make.arg(goal).env("MAKEFLAGS", variable("CARGO_MAKEFLAGS"));
        run(make.current_dir(&work));
    }
    link("static", Some(&root.join("lib")));
    // Passes the location of the headers to the build script of rdkafka-sys.
    println!("cargo::metadata=root={}", root.display());
}

fn link(kind: &str, folder: Option<&Path>) {
    if let Some(folder) = folder {
        println!("cargo::rustc-link-search=native={}", folder.display());
    }
    println!("cargo::rustc-link-lib={kind}=ssl");
    println!("cargo::rustc-link-lib={kind}=crypto");
}

fn run(command: &mut Command) {
    let ended = command.status();
    assert!(
        ended.as_ref().is_ok_and(std::process::ExitStatus::success),
        "OpenSSL cannot be built: {command:?} ended with {ended:?}. The build needs a C compiler, make \
         and perl. To skip it, install the headers of the system's OpenSSL (libssl-dev or openssl-devel)."
    );
}

fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| panic!("cargo sets {name}"))
}
