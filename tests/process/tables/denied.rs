//! The store denies access to archived objects, as S3 does if a rule has moved them to a storage class
//! without immediate access.

use crate::requests::CORRUPT_MESSAGE;
use crate::s3_server::settings_at;
use crate::tables::interrupted::ProxiedBroker;
use crate::tables::proxy::Proxy;
use crate::tables::recovery::{find_all, produce, wait_until_archived};
use crate::tables::world::{TABLE, World};

#[test]
fn a_denied_object_is_reported_to_consumers_and_operators() {
    let store = ProxiedBroker::start(&[("klamm.archive.cache.bytes", "0")]);
    let world = &store.world;
    let archived = [
        ("remote.storage.enable", "true"),
        ("internal.segment.bytes", "2000"),
        ("local.retention.bytes", "0"),
    ];
    assert_eq!(world.client().try_create_topic("orders", 1, &archived).0, 0);
    produce(world, 0..1000);
    world.wait_until_gone("orders");

    let objects = find_all(&store.bucket.path().join("logs/klamm/log"), ".log");
    let name = objects[1].file_name().expect("a file").to_string_lossy();
    store.proxy.deny_next(1, &["GET ", &name]);
    assert_eq!(world.client().read_all("orders", 0).len(), 1000);
    assert_eq!(store.proxy.lost(), 1);

    store.proxy.deny(&["GET ", &name]);
    let read = world.client().try_read_all("orders", 0);
    assert_eq!(read.map(|read| read.len()), Err(CORRUPT_MESSAGE));
    let reading = &world.partitions("orders")[0]["reading"];
    let reason = reading["trouble"].as_str().unwrap_or_default();
    assert!(reason.contains("InvalidObjectState"), "{reading}");

    let verify = || {
        let found = world.try_klamm(&["archive", "verify", "orders"]);
        assert_eq!(found.status.code(), Some(1));
        String::from_utf8_lossy(&found.stderr).into_owned()
    };
    let said = verify();
    assert!(said.contains("1 problem found"), "{said}");
    assert!(said.contains("InvalidObjectState"), "{said}");

    store.proxy.deny(&["GET "]);
    let said = verify();
    assert!(!said.contains("problems found"), "{said}");
    assert!(said.contains("denied"), "{said}");

    let misspelt = world.try_klamm(&["archive", "verify", "ordres"]);
    assert_eq!(misspelt.status.code(), Some(1));
    let said = String::from_utf8_lossy(&misspelt.stderr);
    assert!(said.contains("there is no topic ordres"), "{said}");
}

#[test]
fn a_table_with_a_missing_file_does_not_pass_because_a_read_fails() {
    let store = ProxiedBroker::start(&[]);
    let world = &store.world;
    assert_eq!(world.client().try_create_topic("orders", 1, &TABLE).0, 0);
    for end in [10, 20, 30] {
        produce(world, end - 10..end);
        world.wait_for_rows("orders", end);
        wait_until_archived(world, end);
    }
    let archive = store.bucket.path().join("logs/klamm");
    let files = find_all(&archive.join("tables"), ".parquet");
    std::fs::remove_file(&files[1]).expect("it exists");

    // The object is read once to check it, and again to compare it with the table.
    let objects = find_all(&archive.join("log"), ".log");
    let name = objects[1].file_name().expect("a file").to_string_lossy();
    store.proxy.deny_after(1, &["GET ", &name]);
    let verified = world.try_klamm(&["archive", "verify", "orders"]);
    assert!(store.proxy.lost() > 0);
    assert_eq!(verified.status.code(), Some(1));
}

#[test]
fn a_drill_needs_no_right_to_write() {
    let production = ProxiedBroker::start(&[]);
    let world = &production.world;
    assert_eq!(world.client().try_create_topic("orders", 1, &TABLE).0, 0);
    produce(world, 0..20);
    world.wait_for_rows("orders", 20);
    wait_until_archived(world, 20);
    // This writes the list of topics at once.
    world.klamm(&["undelete", "--list"]);

    let runtime = tokio::runtime::Runtime::new().expect("there are threads");
    // One proxy for each method that changes a bucket, in a row.
    let mut address = production.server.address;
    let proxies = ["PUT ", "POST ", "DELETE "].map(|method| {
        let proxy = runtime.block_on(Proxy::start(address));
        proxy.deny(&[method]);
        address = proxy.address;
        proxy
    });
    let archive = settings_at(address);
    let archive = archive.each_ref().map(|(name, value)| (*name, &value[..]));
    let drill = World::start(&[&archive[..], &[("klamm.archive.lost.cluster", "drill")]].concat());
    drill.klamm(&["recover"]);
    assert_eq!(drill.client().read_all("orders", 0).len(), 20);
    drill.klamm(&["archive", "verify", "orders"]);
    assert_eq!(proxies.map(|proxy| proxy.lost()), [0; 3]);
}
