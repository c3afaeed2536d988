//! `klamm user`: passwords from standard input, files and terminals.

use std::io::{Read as _, Write as _};
use std::process::Stdio;

use serde_json::json;

use super::World;
use crate::process::{binary, command};

#[test]
fn users_log_in_with_the_password_that_was_set() {
    let world = World::secured();
    let name = "Zoe O'Neil *<b>";
    world
        .feed(&["user", "set", name], "pass wörd \n".as_bytes())
        .refused(0, &[]);
    let groups = ["group", "list", "--timeout", "5s"];
    world.run_as(name, "pass wörd ", &groups).refused(0, &[]);
    world
        .run_as(name, "pass wörd", &groups)
        .refused(3, &["uthentication"]);

    std::fs::write(world.dir.join("password"), "second").expect("written");
    let set = [
        "user",
        "set",
        name,
        "--password-file",
        "password",
        "--mechanism",
        "scram-sha-512",
        "--iterations",
        "8192",
    ];
    world.out(&set);
    world.run_as(name, "second", &groups).refused(0, &[]);
    let row = |mechanism: &str, iterations: i32| json!({"user": name, "mechanism": mechanism, "iterations": iterations});
    let expected = [row("SCRAM-SHA-256", 4096), row("SCRAM-SHA-512", 8192)];
    assert_eq!(world.json(&["user", "list"]), expected);

    let deleted = world.run(&["user", "delete", name, "nobody"]);
    deleted.refused(4, &["nobody", "1 of 2"]);
    assert!(world.json(&["user", "list"]).is_empty());
    world
        .run_as(name, "second", &groups)
        .refused(3, &["uthentication"]);
}

#[test]
fn names_may_contain_anything() {
    let world = World::secured();
    // With this name nobody can log in, but it can be stored, and has to be removable.
    let name = "Zoë, \"*\" 🔑\u{1b}";
    world.feed(&["user", "set", name], b"a\n").refused(0, &[]);
    let listed = world.json(&["user", "list"]);
    assert!(listed.len() == 2 && listed.iter().all(|row| row["user"] == name));
    assert!(!world.out(&["user", "list"]).contains('\u{1b}'));
    world.out(&["user", "delete", name]);
    assert!(world.json(&["user", "list"]).is_empty());
}

#[test]
fn passwords_that_cannot_be_meant_are_refused() {
    let world = World::start();
    let set = ["user", "set", "alice"];
    world.run(&set).refused(2, &["the password is empty"]);
    world.feed(&set, b"one\ntwo\n").refused(2, &["single line"]);
    let file = [set.as_slice(), &["--password-file", "nowhere"]].concat();
    world.run(&file).refused(1, &["nowhere"]);
    world
        .feed(&["user", "set", "alice", "--iterations", "1"], b"a\n")
        .refused(2, &["4096"]);
    world
        .feed(&["user", "set", ""], b"a\n")
        .refused(1, &["user"]);
}

#[test]
fn a_terminal_does_not_show_the_password() {
    let world = World::start();
    // `script` runs the command in a terminal of its own.
    let run = format!("{} user set alice", binary().display());
    let mut terminal = command("script");
    terminal.args(["--quiet", "--return", "--command", &run, "/dev/null"]);
    terminal.env("KLAMM_BOOTSTRAP", world.bootstrap());
    terminal.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = terminal.spawn().expect("it starts");
    let mut keys = child.stdin.take().expect("it is piped");
    let mut screen = child.stdout.take().expect("it is piped");
    let mut shown = Vec::new();
    let mut wait_for = |text: &str| {
        while !String::from_utf8_lossy(&shown).contains(text) {
            let mut next = [0; 256];
            let count = screen.read(&mut next).expect("the terminal is open");
            assert!(count > 0, "{}", String::from_utf8_lossy(&shown));
            shown.extend_from_slice(&next[..count]);
        }
    };
    wait_for("New password for alice: ");
    keys.write_all(b"secret\n").expect("it reads");
    wait_for("Repeat the password: ");
    keys.write_all(b"secret\n").expect("it reads");
    wait_for("user alice has a new password");
    assert!(child.wait().expect("it ends").success());
    assert!(!String::from_utf8_lossy(&shown).contains("secret"));
    assert_eq!(world.json(&["user", "list"]).len(), 2);
}
