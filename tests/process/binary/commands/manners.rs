//! Behaviour of the commands in scripts and terminals: exit codes, pipes, signals, help.

use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::process::Stdio;

use rustix::process::Signal;

use super::{World, did, limited};
use crate::binary::admin_port::port_of;
use crate::ports::Ports;
use crate::process::{Process, binary, command};

#[test]
fn an_unreachable_cluster_is_reported_with_its_address_and_the_reason() {
    let mut ports = Ports::default();
    let address = format!("127.0.0.1:{}", ports.add());
    let refused = did(limited().args(["topic", "list", "--bootstrap", &address]));
    let reasons = [
        address.as_str(),
        "no broker answers at",
        "Connection refused",
    ];
    refused.refused(3, &reasons);
    assert_eq!(refused.out, "");

    // A server that accepts connections but never responds.
    let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = silent.local_addr().expect("it is bound").to_string();
    let mut command = limited();
    command.args(["group", "list", "--timeout", "1s", "--bootstrap", &address]);
    did(&mut command).refused(3, &["no broker answers at", &address]);
}

#[test]
fn brokers_that_are_down_do_not_hide_the_others() {
    let world = World::start();
    let mut ports = Ports::default();
    let down = format!("127.0.0.1:{}", ports.add());
    let up = format!("127.0.0.1:{}", port_of(&world.broker.process));
    for output in ["table", "json"] {
        let admin = format!("{down},{up}");
        let status = world.run(&["tier", "status", "--admin", &admin, "--output", output]);
        status.refused(4, &[&down, "1 of 2 brokers did not answer"]);
        assert!(status.out.contains("broker"), "{}", status.out);
    }
    let nobody = world.run(&["tier", "status", "--admin", &down]);
    nobody.refused(3, &[&down]);
    assert_eq!(nobody.out, "");
}

#[test]
fn invalid_arguments_are_usage_errors() {
    let world = World::start();
    let check = |words: &[&str], text: &str| world.run(words).refused(2, &[text]);
    check(&["topic"], "Usage:");
    check(&["topic", "frobnicate"], "frobnicate");
    check(&["topic", "list", "--timeout", "soon"], "examples: 10s");
    check(
        &["topic", "list", "-X", "no.such.property=1"],
        "no.such.property",
    );
    check(&["topic", "list", "-X", "nothing"], "KEY=VALUE");
    check(&["bench", "--rate", "0"], "--rate");
    check(
        &["consume", "t", "--from", "yesterday"],
        "2026-11-25T10:00:00Z",
    );
    let unread = ["topic", "list", "--client-config", "nowhere.properties"];
    world.run(&unread).refused(1, &["nowhere.properties"]);
}

#[test]
fn client_properties_can_come_from_a_file() {
    let world = World::start();
    world.out(&["topic", "create", "t"]);
    let file = format!("# mine\nbootstrap.servers = {}\n", world.bootstrap());
    std::fs::write(world.dir.join("client.properties"), file).expect("written");
    let mut command = limited();
    command.current_dir(world.dir.path());
    command.args(["topic", "list", "--client-config", "client.properties"]);
    let listed = did(&mut command);
    assert!(listed.out.contains('t'), "{}", listed.err);
    // The client supports TLS, and distinguishes a broker without TLS from an unreachable one.
    let tls = world.run(&[
        "topic",
        "list",
        "-X",
        "security.protocol=ssl",
        "--timeout",
        "5s",
    ]);
    tls.refused(3, &["no broker answers", &world.bootstrap(), "SSL"]);
    let mechanism = [
        "-X",
        "security.protocol=sasl_plaintext",
        "-X",
        "sasl.mechanisms=SCRAM-SHA-256",
    ];
    let login = [
        "-X",
        "sasl.username=a",
        "-X",
        "sasl.password=b",
        "--timeout",
        "5s",
    ];
    world
        .run(&[&["topic", "list"], mechanism.as_slice(), &login].concat())
        .refused(3, &["SASL"]);
}

#[test]
fn a_closed_pipe_is_no_error() {
    let world = World::start();
    world.out(&["topic", "create", "t"]);
    let lines = "a line that is long enough to fill pipes soon\n".repeat(20_000);
    world
        .feed(&["produce", "t"], lines.as_bytes())
        .refused(0, &[]);
    let mut command = world.command(&["consume", "t"]);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("it starts");
    let mut out = BufReader::new(child.stdout.take().expect("it is piped"));
    let mut line = String::new();
    out.read_line(&mut line).expect("text");
    assert!(line.starts_with("a line"), "{line}");
    drop(out);
    let ended = super::ended(child);
    assert_eq!((ended.code, ended.err.as_str()), (0, ""));
}

#[test]
fn the_first_interrupt_ends_a_command_cleanly() {
    let world = World::start();
    world.out(&["topic", "create", "t"]);
    for signal in [Signal::INT, Signal::TERM] {
        let mut consume = command(binary());
        consume
            .args(["consume", "t"])
            .env("KLAMM_BOOTSTRAP", world.bootstrap());
        consume.stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = consume.spawn().expect("it starts");
        // After it has received a record, the command has certainly started.
        world.feed(&["produce", "t"], b"a\n").refused(0, &[]);
        let mut out = BufReader::new(child.stdout.take().expect("it is piped"));
        let mut line = String::new();
        out.read_line(&mut line).expect("text");
        assert_eq!(line, "a\n");
        let pid = rustix::process::Pid::from_child(&child);
        rustix::process::kill_process(pid, signal).expect("it runs");
        assert_eq!(child.wait().expect("it ends").code(), Some(0));
    }
    let mut bench = command(binary());
    bench.args([
        "bench",
        "--seconds",
        "600",
        "--warm-up",
        "0",
        "--rate",
        "10",
    ]);
    bench.env("KLAMM_BOOTSTRAP", world.bootstrap());
    let mut bench = Process::start(bench);
    bench.says("10 s: sent");
    bench.signal(Signal::INT);
    assert_eq!(bench.wait(crate::support::LIMIT).code(), Some(130));
    bench.says("interrupted");
    let topics = world.out(&["topic", "list"]);
    assert!(
        !topics.contains("klamm-bench"),
        "the topic is deleted: {topics}"
    );
}

#[test]
fn only_terminals_get_colours() {
    let world = World::start();
    world.out(&["topic", "create", "t"]);
    assert!(!world.out(&["topic", "describe", "t"]).contains('\x1b'));
}

#[test]
fn help_contains_examples_and_shells_get_completions() {
    let world = World::start();
    for words in [
        &["topic"][..],
        &["produce"],
        &["consume"],
        &["group"],
        &["config"],
        &["acl"],
        &["user"],
        &["bench"],
    ] {
        let help = world.out(&[words, &["--help"]].concat());
        assert!(
            help.contains("Examples:") && help.contains("KLAMM_BOOTSTRAP"),
            "{help}"
        );
    }
    let help = world.out(&["--help"]);
    for text in ["Exit codes: 0 done", "serve", "consume", "klamm topic list"] {
        assert!(help.contains(text), "{text}\n{help}");
    }
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let script = world.out(&["completions", shell]);
        assert!(
            script.contains("topic") && script.contains("bootstrap"),
            "{shell}"
        );
    }
}

#[test]
fn the_options_of_kafkas_tools_and_kcat_work() {
    let world = World::start();
    let words = |line: &'static str| line.split(' ').collect::<Vec<_>>();
    world.out(&words("topic create --topic t --replication-factor 1"));
    let produce = words("produce -t t -K : --request-required-acks -1");
    world.feed(&produce, b"a:1\nb:2\nc:3\n").refused(0, &[]);
    let check = |line, expected: &str| assert_eq!(world.out(&words(line)), expected, "{line}");
    check(
        "consume --topic t --from-beginning --max-messages 2",
        "1\n2\n",
    );
    check(
        "consume t --offset -2 -c 1 --consumer-property client.id=x",
        "2\n",
    );
    for (line, offset) in [
        ("group reset g --topic t --to-earliest --dry-run", 0),
        ("group reset g --topic t --to-offset 1", 1),
        ("group reset g --topic t --to-latest", 3),
    ] {
        assert_eq!(world.json(&words(line))[0]["new"], offset, "{line}");
    }
    for line in [
        "consume",
        "produce",
        "topic delete",
        "group reset g --topic t",
    ] {
        world.run(&words(line)).refused(2, &["required"]);
    }
}
