//! Installs the clients into the cache, only from package registries, and only if something has
//! changed.
//!
//! Each step has a stamp file with the sources that it used. A step with a current stamp is
//! skipped, so a second run costs nothing.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use klamm_test_support::process::tail;

use crate::places::RunnerPaths;
use crate::process::{Invocation, needs_old_java};

const LIMIT: Duration = Duration::from_secs(600);

/// A dependency of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    /// All Maven modules: Kafka, its tools and the Java clients.
    Maven,
    /// The schemas of Kafka's requests and responses.
    Schemas,
    /// A Java program: its folder, and the Maven module against which it is compiled.
    Java(&'static str, &'static str),
    Python,
    Node,
    Go,
    /// The tests of franz-go and Sarama, and the program that runs them.
    GoSuites,
    /// Flink, and the job for it.
    Flink,
    Kcat,
    Openssl,
}

/// Installs or updates the parts.
pub(crate) fn install(places: &RunnerPaths, parts: &[Part]) -> Result<(), String> {
    std::fs::create_dir_all(places.cache.join("stamps")).map_err(|error| error.to_string())?;
    let mut parts = parts.to_vec();
    parts.sort();
    parts.dedup();
    let need_jars = |part: &Part| matches!(part, Part::Java(..) | Part::Schemas | Part::Flink);
    let (java, parts): (Vec<_>, Vec<_>) = parts.into_iter().partition(need_jars);
    install_together(places, &parts)?;
    // Java programs are compiled against the jars from Maven, and the schemas are in one of them.
    // Flink runs Maven again, whose repository is not safe for two processes.
    install_together(places, &java)
}

/// Installs several parts at the same time, because much of it is waiting for downloads.
fn install_together(places: &RunnerPaths, parts: &[Part]) -> Result<(), String> {
    std::thread::scope(|scope| {
        let start = |part: &Part| {
            let part = *part;
            scope.spawn(move || install_one(places, part))
        };
        let running: Vec<_> = parts.iter().map(start).collect();
        running.into_iter().try_for_each(|part| {
            let installed = part.join();
            installed.expect("an installation reports problems as errors")
        })
    })
}

fn install_one(places: &RunnerPaths, part: Part) -> Result<(), String> {
    let started = Instant::now();
    if step(places, part)? {
        let seconds = started.elapsed().as_secs_f64();
        println!("installed {part:?} ({seconds:.1} s)");
    }
    Ok(())
}

/// Installs a part if necessary. Returns whether it did.
fn step(places: &RunnerPaths, part: Part) -> Result<bool, String> {
    match part {
        Part::Maven => maven(places),
        Part::Schemas => schemas(places),
        Part::Java(folder, module) => java(places, folder, module),
        Part::Python => python(places),
        Part::Node => node(places),
        Part::Go => go(places),
        Part::GoSuites => go_suites(places),
        Part::Flink => flink(places),
        Part::Kcat => package(places, "kcat", "-V"),
        Part::Openssl => package(places, "openssl", "version"),
    }
}

fn maven(places: &RunnerPaths) -> Result<bool, String> {
    let source = places.clients.join("maven");
    let output = places.cache.join("maven");
    once(places, "maven", &[&source], |log| {
        copy_jars(&source, &output, log)
    })
}

/// Replaces `output` with a folder of jars for each module of a Maven project.
fn copy_jars(project: &Path, output: &Path, log: &Path) -> Result<(), String> {
    remove(output)?;
    Invocation::new("mvn")
        .args(["-q", "-B", "dependency:copy-dependencies"])
        .arg(format!("-Dcache={}", output.display()))
        .dir(project)
        .run(log, LIMIT)
}

fn schemas(places: &RunnerPaths) -> Result<bool, String> {
    let output = places.cache.join("schemas");
    let version = places.clients.join("maven/kafka/pom.xml");
    once(places, "schemas", &[&version], |log| {
        remove(&output)?;
        std::fs::create_dir_all(&output).map_err(|error| error.to_string())?;
        let jars = files(&places.cache.join("maven/kafka"))?;
        let is_clients = |jar: &&PathBuf| jar.to_string_lossy().contains("/kafka-clients-");
        let jar = jars
            .iter()
            .find(is_clients)
            .ok_or("kafka-clients is missing")?;
        Invocation::new("jar")
            .args(["-x", "-f"])
            .arg(jar)
            .arg("common/message")
            .dir(&output)
            .run(log, LIMIT)
    })
}

fn java(places: &RunnerPaths, folder: &str, module: &str) -> Result<bool, String> {
    let source = places.clients.join(folder);
    // A program can be compiled against several versions of the client.
    let name = if folder == "java" { module } else { folder };
    let output = places.cache.join("classes").join(name);
    let shared = places.clients.join("java-report");
    let sources = [source.as_path(), &shared];
    once(places, &format!("classes-{name}"), &sources, |log| {
        javac(&sources, &places.jars(module), &output, log)
    })
}

fn flink(places: &RunnerPaths) -> Result<bool, String> {
    let source = places.clients.join("flink");
    let output = places.cache.join("flink");
    let shared = places.clients.join("java-report");
    let sources = [source.as_path(), &shared];
    once(places, "flink", &sources, |log| {
        copy_jars(&source, &output, log)?;
        let jars = format!("{}/flink/*", output.display());
        javac(&sources, &jars, &output.join("classes"), log)
    })
}

fn javac(sources: &[&Path], jars: &str, output: &Path, log: &Path) -> Result<(), String> {
    remove(output)?;
    let mut compile = Invocation::new("javac")
        .args(["-nowarn", "-Xlint:none", "-cp", jars, "-d"])
        .arg(output);
    if needs_old_java(jars) {
        compile = compile.args(["--release", "17"]);
    }
    for source in sources {
        for file in files(source)? {
            if file.extension().is_some_and(|suffix| suffix == "java") {
                compile = compile.arg(file);
            }
        }
    }
    compile.run(log, LIMIT)
}

fn python(places: &RunnerPaths) -> Result<bool, String> {
    let source = places.clients.join("python/requirements.txt");
    let output = places.cache.join("python");
    once(places, "python", &[&source], |log| {
        remove(&output)?;
        Invocation::new("python3")
            .args(["-m", "venv"])
            .arg(&output)
            .run(log, LIMIT)?;
        Invocation::new(output.join("bin/pip"))
            .args([
                "install",
                "--quiet",
                "--no-deps",
                "--only-binary",
                ":all:",
                "-r",
            ])
            .arg(&source)
            .run(log, LIMIT)
    })
}

fn node(places: &RunnerPaths) -> Result<bool, String> {
    let source = places.clients.join("kafkajs");
    let output = places.cache.join("node");
    let lock = source.join("package-lock.json");
    once(places, "node", &[&lock], |log| {
        remove(&output)?;
        std::fs::create_dir_all(&output).map_err(|error| error.to_string())?;
        for name in ["package.json", "package-lock.json"] {
            std::fs::copy(source.join(name), output.join(name)).map_err(|e| e.to_string())?;
        }
        Invocation::new("npm")
            .args(["ci", "--ignore-scripts", "--no-audit", "--no-fund"])
            .dir(&output)
            .run(log, LIMIT)
    })
}

fn go(places: &RunnerPaths) -> Result<bool, String> {
    let source = places.clients.join("go");
    let output = places.cache.join("go");
    once(places, "go", &[&source], |log| {
        go_build(&source, "./cmd/...", &output, log)
    })
}

fn go_suites(places: &RunnerPaths) -> Result<bool, String> {
    let source = places.clients.join("go");
    let output = places.cache.join("go-suites");
    once(places, "go-suites", &[&source], |log| {
        go_build(&source, "./suites", &output, log)?;
        Invocation::new(output.join("suites"))
            .arg("install")
            .dir(&source)
            .run(log, LIMIT)
    })
}

fn go_build(module: &Path, packages: &str, output: &Path, log: &Path) -> Result<(), String> {
    remove(output)?;
    std::fs::create_dir_all(output).map_err(|error| error.to_string())?;
    Invocation::new("go")
        .args(["build", "-mod=readonly", "-o"])
        .arg(output)
        .arg(packages)
        .dir(module)
        .run(log, LIMIT)
}

/// Checks that the system has a program, in any version.
fn package(places: &RunnerPaths, name: &str, version: &str) -> Result<bool, String> {
    let log = places.cache.join(format!("{name}.log"));
    let found = Invocation::new(name).arg(version).run(&log, LIMIT);
    found.map(|()| false).map_err(|_| {
        format!("{name} is missing: install it, or run `cargo ci --install all-clients` as root")
    })
}

/// Runs `make`, unless the stamp shows that the sources have not changed.
fn once(
    places: &RunnerPaths,
    name: &str,
    sources: &[&Path],
    make: impl FnOnce(&Path) -> Result<(), String>,
) -> Result<bool, String> {
    let stamp = places.cache.join("stamps").join(name);
    let log = places.cache.join(format!("{name}.log"));
    let mut wanted = Vec::new();
    for source in sources {
        for file in files(source)? {
            // Relative, because checkouts share the cache.
            let name = file.strip_prefix(&places.clients).unwrap_or(&file);
            wanted.extend(name.to_string_lossy().as_bytes());
            wanted.extend(std::fs::read(&file).map_err(|error| error.to_string())?);
        }
    }
    if std::fs::read(&stamp).is_ok_and(|made| made == wanted) {
        return Ok(false);
    }
    let _ = std::fs::remove_file(&log);
    make(&log).map_err(|message| format!("{message}\n{}", tail(&log)))?;
    std::fs::write(&stamp, wanted).map_err(|error| error.to_string())?;
    Ok(true)
}

/// All files below a folder, in a fixed order. For a file, the file itself.
fn files(path: &Path) -> Result<Vec<PathBuf>, String> {
    if path.is_file() {
        return Ok(vec![path.to_owned()]);
    }
    let entries =
        std::fs::read_dir(path).map_err(|error| format!("{}: {error}", path.display()))?;
    let mut entries: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    entries.sort();
    let mut found = Vec::new();
    for entry in entries {
        found.extend(files(&entry)?);
    }
    Ok(found)
}

fn remove(dir: &Path) -> Result<(), String> {
    match std::fs::remove_dir_all(dir) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.to_string()),
        _ => Ok(()),
    }
}
