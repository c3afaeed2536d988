//! `klamm profile`, with two clusters that differ in their only topic.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;

use super::{CommandResult, did, limited};
use crate::broker::Broker;
use crate::support::TempDir;

/// Runs a command line. Leading words with `=` are variables.
fn run(home: &TempDir, line: &str) -> CommandResult {
    let mut command = limited();
    command
        .current_dir(home.path())
        .env("XDG_CONFIG_HOME", home.path());
    let mut words = line.split(' ').peekable();
    while let Some((name, value)) = words.peek().and_then(|word| word.split_once('=')) {
        command.env(name, value);
        words.next();
    }
    did(command.args(words).stdin(Stdio::null()))
}

#[test]
fn a_profile_applies_unless_the_user_names_another_cluster() {
    let home = TempDir::new();
    let dirs = [TempDir::new(), TempDir::new()];
    let brokers = dirs.each_ref().map(|dir| Broker::start(dir, &[]));
    let [first, second] = brokers
        .each_ref()
        .map(|broker| format!("127.0.0.1:{}", broker.port()));
    let run = |line: &str| run(&home, line);
    run(&format!("topic create first -b {first}")).refused(0, &[]);
    run(&format!("topic create second -b {second}")).refused(0, &[]);
    fs::write(home.join("file"), format!("bootstrap.servers={second}\n")).unwrap();
    run(&format!(
        "profile add one -b {first} -X client.id=mine --use"
    ))
    .refused(0, &[]);
    run("profile add two file").refused(0, &[]);
    let stored = fs::metadata(home.join("klamm/profiles/one")).unwrap();
    assert_eq!(stored.permissions().mode() & 0o777, 0o600);

    let check = |line: &str, topic: &str| {
        let listed = run(line);
        assert!(
            listed.out.contains(topic),
            "{line}: {}{}",
            listed.out,
            listed.err
        );
    };
    check("topic list", "first");
    check("topic list --profile two", "second");
    check("topic --profile two list", "second");
    check("KLAMM_PROFILE=two topic list", "second");
    check("KLAMM_PROFILE=two topic list --profile one", "first");
    check(&format!("topic list -b {second}"), "second");
    check("topic list --client-config file", "second");
    check(&format!("KLAMM_BOOTSTRAP={second} topic list"), "second");
    check(
        &format!("KLAMM_BOOTSTRAP={second} topic list --profile one"),
        "first",
    );
    check("KLAMM_CLIENT_CONFIG=file topic list --profile one", "first");
    run("profile use two").refused(0, &[]);
    check("topic list", "second");
    check(
        "profile list -o json",
        &format!(r#"{{"bootstrap":"{second}","current":true"#),
    );
    run("profile delete two").refused(0, &[]);
    assert!(home.join("file").exists() && !home.join("klamm/current-profile").exists());
}

#[test]
fn a_profile_that_is_missing_or_would_name_no_cluster_is_refused() {
    let home = TempDir::new();
    let run = |line: &str| run(&home, line);
    run("topic list --profile lost").refused(2, &["there is no profile lost"]);
    run("profile use lost").refused(2, &["there is no profile lost"]);
    run("profile add ../up -b host:1").refused(2, &["a profile's name"]);
    fs::write(home.join("file"), "client.id=mine\n").unwrap();
    run("profile add one file").refused(2, &["has no bootstrap.servers"]);

    fs::write(home.join("file"), "bootstrap.servers=host:1\n").unwrap();
    run("profile add one file --use").refused(0, &[]);
    run("profile add one file").refused(1, &["exists"]);
    run("topic list --profile one -F file").refused(2, &["either --profile or"]);
    fs::remove_file(home.join("file")).unwrap();
    // The broker on this machine must not get the command instead.
    run("topic list").refused(2, &["the profile one refers to"]);
    // Commands that reach no cluster need no profile.
    run("completions bash").refused(0, &[]);
    assert!(run("profile list").out.contains("one"));
    run("profile delete one").refused(0, &[]);
}
