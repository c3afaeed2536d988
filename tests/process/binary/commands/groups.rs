//! `klamm group`, and consuming as a member of a group.

use rustix::process::Signal;
use serde_json::json;

use super::World;
use crate::process::{Process, binary, command};
use crate::support::eventually;

#[test]
fn a_group_can_be_listed_described_reset_and_deleted() {
    let world = World::start();
    world.out(&["topic", "create", "t"]);
    world
        .feed(&["produce", "t"], b"1\n2\n3\n4\n")
        .refused(0, &[]);
    assert_eq!(
        world.out(&["group", "list"]),
        "there are no groups that this client may see\n"
    );
    let read = |words: &[&str]| world.out(&[&["consume", "t", "--group", "g"], words].concat());
    assert_eq!(read(&["--count", "1"]), "1\n");
    assert_eq!(world.json(&["group", "list"])[0]["group"], "g");

    let described = &world.json(&["group", "describe", "g"])[0];
    assert_eq!(
        (&described["state"], &described["lag"]),
        (&json!("Empty"), &json!(3))
    );
    let expected = json!({
        "topic": "t", "partition": 0, "committed": 1, "begin": 0, "end": 4, "lag": 3, "missed": 0,
        "lag_seconds": described["lag_seconds"], "member": null
    });
    assert_eq!(described["partitions"][0], expected);
    let table = world.out(&["group", "describe", "g"]);
    assert!(
        table.contains("Group g: Empty, 3 records behind"),
        "{table}"
    );
    assert_eq!(read(&["-e"]), "2\n3\n4\n");
    assert_eq!(read(&["-e"]), "");

    let reset = ["group", "reset", "g", "--topic", "t:0", "--to", "2"];
    let planned = world.run(&reset);
    planned.refused(0, &["add --execute"]);
    assert_eq!(read(&["-e"]), "", "nothing was moved");
    let moved = world.json(&[reset.as_slice(), &["--execute"]].concat());
    assert_eq!(
        (&moved[0]["committed"], &moved[0]["new"]),
        (&json!(4), &json!(2))
    );
    assert_eq!(read(&["-e"]), "3\n4\n");
    let beginning = [
        "group",
        "reset",
        "g",
        "--topic",
        "t",
        "--to",
        "beginning",
        "--execute",
    ];
    world.out(&beginning);
    assert_eq!(read(&["-e"]), "1\n2\n3\n4\n");

    assert_eq!(world.out(&["group", "delete", "g"]), "group g deleted\n");
    world
        .run(&["group", "describe", "g"])
        .refused(1, &["there is no such group"]);
    world
        .run(&["group", "delete", "g"])
        .refused(1, &["group g: "]);
    world.broker.assert_no_errors();
}

#[test]
fn the_lag_is_unknown_without_a_commit() {
    let world = World::start();
    world.out(&["topic", "create", "t", "--partitions", "2"]);
    world
        .feed(&["produce", "t", "-p", "0"], b"1\n")
        .refused(0, &[]);
    let described = || world.json(&["group", "describe", "g"]).remove(0);
    let reset = ["group", "reset", "g", "--to", "end", "--execute", "--topic"];
    world.out(&[&reset[..], &["t:0"]].concat());
    assert_eq!(described()["lag"], 0, "the other partition is empty");
    world
        .feed(&["produce", "t", "-p", "1"], b"2\n")
        .refused(0, &[]);
    let one_of_two = described();
    assert_eq!(one_of_two["lag"], json!(null));
    let expected = json!({
        "topic": "t", "partition": 1, "committed": null, "begin": 0, "end": 1, "lag": null, "missed": null,
        "lag_seconds": null, "member": null
    });
    assert_eq!(one_of_two["partitions"][1], expected);
    let table = world.out(&["group", "describe", "g"]);
    assert!(table.contains("lag unknown"), "{table}");
    world.out(&[&reset[..], &["t"]].concat());
    assert_eq!(described()["lag"], 0);
}

#[test]
fn a_group_with_members_lists_them_and_cannot_be_reset() {
    let world = World::start();
    world.out(&["topic", "create", "t", "--partitions", "2"]);
    let mut member = command(binary());
    member.args(["consume", "t", "--group", "g", "-X", "client.id=reader"]);
    member.env("KLAMM_BOOTSTRAP", world.bootstrap());
    let mut member = Process::start(member);
    let described = eventually("the member has both partitions", || {
        let described = world.run(&["group", "describe", "g", "--output", "json"]);
        let group = super::lines_of_json(&described.out).pop()?;
        (group["members"][0]["partitions"] == json!(["t-0", "t-1"])).then_some(group)
    });
    assert_eq!(described["state"], "Stable");
    assert_eq!(described["lag"], json!(null), "it has committed nothing");
    assert_eq!(described["members"][0]["client_id"], "reader");
    let member_id = &described["members"][0]["member"];
    assert_eq!(&described["partitions"][1]["member"], member_id);
    let reset = [
        "group",
        "reset",
        "g",
        "--topic",
        "t",
        "--to",
        "end",
        "--execute",
    ];
    world.run(&reset).refused(1, &["has 1 member"]);
    world
        .run(&["group", "delete", "g"])
        .refused(1, &["group g: "]);
    member.signal(Signal::INT);
    let status = member.wait(crate::broker::STOP_LIMIT);
    assert_eq!(status.code(), Some(0), "{:?}", member.lines());
    world.out(&["group", "delete", "g"]);
}

#[test]
fn a_group_without_an_offset_in_one_partition_has_at_least_the_lag_of_the_others() {
    let world = World::start();
    world.out(&["topic", "create", "t", "--partitions", "2"]);
    for partition in ["0", "1"] {
        let produced = world.feed(&["produce", "t", "--partition", partition], b"1\n2\n3\n");
        produced.refused(0, &[]);
    }
    for (group, topic) in [("partly", "t:0"), ("wholly", "t")] {
        world.out(&[
            "group",
            "reset",
            group,
            "--topic",
            topic,
            "--to",
            "1",
            "--execute",
        ]);
    }
    let listed = world.json(&["group", "list"]);
    let lags: Vec<_> = listed
        .iter()
        .map(|one| json!([one["lag"], one["lag_at_least"]]))
        .collect();
    assert_eq!(lags, [json!([null, 2]), json!([4, 4])]);
    let table = world.out(&["group", "list"]);
    assert!(
        table.contains("LAG") && table.contains("at least 2"),
        "{table}"
    );
    let described = world.out(&["group", "describe", "partly"]);
    assert!(
        described.contains("at least 2 records behind"),
        "{described}"
    );
}
