//! Input files in common encodings: with a byte-order mark, other line endings, Latin-1, UTF-16,
//! semicolons.

use std::process::Stdio;

use super::{World, did, limited};

/// Encodes a text like editors and shells on Windows and old Macs. Returns each form with its name.
fn forms(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let windows = text.replace('\n', "\r\n");
    let units = || std::iter::once(0xfeff).chain(windows.encode_utf16());
    vec![
        ("plain", text.as_bytes().to_vec()),
        ("mark", ["\u{feff}", text].concat().into_bytes()),
        ("windows", ["\u{feff}", &windows].concat().into_bytes()),
        ("mac", text.replace('\n', "\r").into_bytes()),
        ("utf-16", units().flat_map(u16::to_le_bytes).collect()),
        ("utf-16 big", units().flat_map(u16::to_be_bytes).collect()),
    ]
}

#[test]
fn records_are_equal_in_each_encoding() {
    let world = World::start();
    world.out(&["topic", "create", "t"]);
    let json = "{\"key\":\"k1\",\"value\":\"grün\"}\n\n{\"key\":\"k2\",\"value\":{\"b\":1.0}}\n";
    for (words, text) in [
        (&["--key-separator", ":"][..], "k1:grün\nk2:{\"b\":1.0}\n"),
        (&["--format", "json"], json),
    ] {
        for (form, bytes) in forms(text) {
            std::fs::write(world.dir.join("records"), &bytes).expect("written");
            let produce = [&["produce", "t"], words].concat();
            world.feed(&produce, &bytes).refused(0, &[]);
            world.out(&[&produce[..], &["--file", "records"]].concat());
            let read = world.out(&["consume", "t", "--group", "g", "-e", "-f", r"%k=%s\n"]);
            let expected = "k1=grün\nk2={\"b\":1.0}\n".repeat(2);
            assert_eq!(read, expected, "{form} {words:?}");
        }
    }
}

#[test]
fn payloads_in_other_encodings_are_sent_unchanged() {
    let world = World::start();
    world.out(&["topic", "create", "t"]);
    let lines = b"gr\xfcn\n\xff\xfe\x01\x02\n\x1b[1mbold\x1b[0m\n";
    world.feed(&["produce", "t"], lines).refused(0, &[]);
    let mut consume = world.command(&["consume", "t", "-e"]);
    let output = consume.stdin(Stdio::null()).output().expect("it runs");
    assert_eq!(output.stdout, lines);
}

#[test]
fn client_properties_are_equal_in_each_encoding() {
    let world = World::start();
    world.out(&["topic", "create", "t"]);
    let text = format!(
        "# Grüße\n! mine\nbootstrap.servers: {}\nclient.id = me\n",
        world.bootstrap()
    );
    let latin_1 = text.chars().map(|c| u8::try_from(c).expect("Latin-1"));
    let latin_1 = latin_1.collect();
    for (form, bytes) in forms(&text).into_iter().chain([("latin 1", latin_1)]) {
        std::fs::write(world.dir.join("client.properties"), bytes).expect("written");
        let mut command = limited();
        command.current_dir(world.dir.path());
        command.args(["topic", "list", "--client-config", "client.properties"]);
        let listed = did(&mut command);
        assert!(listed.out.contains("t "), "{form}: {}", listed.err);
    }
}

#[test]
fn a_load_can_read_its_messages_in_each_encoding() {
    let world = World::start();
    let send = |name: &str, bytes: &[u8], key: &str| {
        std::fs::write(world.dir.join(name), bytes).expect("written");
        let topic = ["--topic", "t", "--partitions", "1", "--payload-key", key];
        let load = ["--rate", "10", "--seconds", "1", "--warm-up", "0"];
        let words = [&["bench", "--payload", name][..], &topic, &load].concat();
        let sent = world.run(&words);
        if sent.code == 0 {
            let read = world.out(&["consume", "t", "--count", "1", "-f", "%k=%s"]);
            world.out(&["topic", "delete", "t"]);
            return read;
        }
        sent.err
    };
    for (form, bytes) in forms("Device;Temp\nd-1;21,5\n") {
        assert_eq!(send("ROWS.CSV", &bytes, "Device"), "d-1=d-1;21,5", "{form}");
    }
    let json = "{\"id\":327267367867168100000,\"a\":1}\n";
    for (form, bytes) in forms(json) {
        let expected = format!("327267367867168100000={}", json.trim_end());
        assert_eq!(send("rows.jsonl", &bytes, "id"), expected, "{form}");
    }
    let refused = send("rows.csv", b"Device;Temp\r\nd-1;21,5\r\n", "device");
    assert!(
        refused.contains("there is no column device; the columns are Device, Temp"),
        "{refused}"
    );
}
