//! The set of columns or records changes while table files are written: each record is still in the
//! table exactly once.

use crate::requests::batch;
use crate::s3_server::{S3Server, settings_at};
use crate::support::{TempDir, eventually};
use crate::tables::proxy::Proxy;
use crate::tables::recovery::find_all;
use crate::tables::registry::Registry;
use crate::tables::typed::{FIRST, LATE, avro};
use crate::tables::with_secret_of;
use crate::tables::world::{TABLE, World};

/// A broker that archives to a server through a proxy that can lose responses.
pub(crate) struct ProxiedBroker {
    pub(crate) world: World,
    pub(crate) proxy: Proxy,
    pub(crate) server: S3Server,
    pub(crate) bucket: TempDir,
    _runtime: tokio::runtime::Runtime,
}

impl ProxiedBroker {
    pub(crate) fn start(settings: &[(&str, &str)]) -> Self {
        let bucket = TempDir::new();
        let server = S3Server::start(bucket.path(), &[]);
        let runtime = tokio::runtime::Runtime::new().expect("there are threads");
        let proxy = runtime.block_on(Proxy::start(server.address));
        let archive = settings_at(proxy.address);
        let archive = archive.each_ref().map(|(name, value)| (*name, &value[..]));
        let world = World::start(&[&archive[..], settings].concat());
        Self {
            world: with_secret_of(world, &server),
            proxy,
            server,
            bucket,
            _runtime: runtime,
        }
    }

    /// Loses the responses to all writes below a folder: the files are written, but the broker gets
    /// no confirmation.
    pub(crate) fn lose_answers(&self, folder: &str) {
        self.proxy.lose_one_in(1, &["PUT ", folder]);
    }

    pub(crate) fn wait_until_lost(&self) {
        eventually("a file is written", || {
            (self.proxy.lost() > 0).then_some(())
        });
    }

    pub(crate) fn lose_nothing(&self) {
        self.proxy.lose(0, &[]);
    }
}

pub(crate) const COUNTS: &str =
    "SELECT concat_ws('|', count(*), count(DISTINCT kafka_offset)) FROM orders";

#[test]
fn deleting_records_meanwhile_duplicates_no_row() {
    let store = ProxiedBroker::start(&[]);
    let world = &store.world;
    assert_eq!(world.client().try_create_topic("orders", 1, &TABLE).0, 0);
    store.lose_answers("/tables/");
    let values: Vec<_> = (0..100).map(|id| format!("{{\"id\": {id}}}")).collect();
    for ten in values.chunks(10) {
        let ten: Vec<_> = ten.iter().map(String::as_bytes).collect();
        assert!(world.client().produce("orders", &batch(&ten)).is_ok());
    }
    store.wait_until_lost();
    assert_eq!(world.client().delete_records("orders", 5), (0, 5));
    store.lose_nothing();
    world.wait_for_rows("orders", 100);
    let counts = world.query(false, COUNTS);
    let (all, different) = counts[0].split_once('|').expect("two numbers");
    assert_eq!(all, different);
    assert!(all == "100" || all == "95", "{all}");
}

#[test]
fn a_file_is_counted_once_although_it_is_written_repeatedly() {
    let store = ProxiedBroker::start(&[]);
    let world = &store.world;
    assert_eq!(world.client().try_create_topic("orders", 1, &TABLE).0, 0);
    store.lose_answers("/tables/");
    assert_eq!(world.client().produce("orders", &batch(&[b"{}"])), Ok(0));
    eventually("an attempt has failed", || {
        let table = &world.partitions("orders")[0]["table"];
        table["trouble"].is_string().then_some(())
    });
    store.lose_nothing();
    world.wait_for_rows("orders", 1);
    let files = find_all(&store.bucket.path().join("logs/klamm/tables"), ".parquet");
    let sizes = files
        .iter()
        .map(|file| file.metadata().expect("it exists").len());
    assert_eq!(world.metric("klamm_table_bytes_total"), Some(sizes.sum()));
}

/// Kills the broker after the first file below `folder` was written; the restarted broker can read
/// a schema that was unknown before. Returns the table's rows and the number of errors.
fn learn_late(folder: &str) -> (String, usize) {
    let registry = Registry::start([(1, FIRST)].into());
    registry.recover();
    let url = format!("http://{}", registry.address);
    let mut store = ProxiedBroker::start(&[("klamm.schema.registry.url", &url)]);
    let topic = [&TABLE[..], &[("klamm.table.value.format", "avro")]].concat();
    let created = store.world.client().try_create_topic("orders", 1, &topic);
    assert_eq!(created.0, 0);
    store.lose_answers(folder);
    let values = [avro(1, 1, b""), avro(9, 4, b"")];
    let values = values.each_ref().map(Vec::as_slice);
    let produced = store.world.client().produce("orders", &batch(&values));
    assert_eq!(produced, Ok(0));
    store.wait_until_lost();
    registry.learn(9, LATE);
    store.world.kill();
    store.lose_nothing();
    store.world.kill_and_restart();
    store.world.wait_for_rows("orders", 2);
    store.world.klamm(&["archive", "verify", "orders"]);
    let rows = store.world.query(false, COUNTS).remove(0);
    let status = store
        .world
        .klamm(&["archive", "verify", "orders", "--output", "json"]);
    let errors = status.contains(" errors=1 ");
    (rows, usize::from(errors))
}

#[test]
fn a_schema_registered_after_all_files_changes_nothing() {
    assert_eq!(learn_late("/errors/"), ("1|1".to_owned(), 1));
}

#[test]
fn a_schema_registered_between_two_files_duplicates_no_row() {
    assert_eq!(learn_late("/tables/"), ("2|2".to_owned(), 0));
}

#[test]
fn an_error_file_that_no_later_file_replaces_duplicates_no_row() {
    let registry = Registry::start([(1, FIRST)].into());
    registry.recover();
    let url = format!("http://{}", registry.address);
    let mut store = ProxiedBroker::start(&[("klamm.schema.registry.url", &url)]);
    let topic = [&TABLE[..], &[("klamm.table.value.format", "avro")]].concat();
    let created = store.world.client().try_create_topic("orders", 1, &topic);
    assert_eq!(created.0, 0);
    let produce = |world: &World, schema| {
        let value = avro(schema, 1, b"");
        world.client().produce("orders", &batch(&[&value]))
    };
    assert_eq!(produce(&store.world, 1), Ok(0));
    store.world.wait_for_rows("orders", 1);
    store.lose_answers("/errors/");
    assert_eq!(produce(&store.world, 9), Ok(1));
    store.wait_until_lost();
    // The table has the columns of this schema already.
    registry.learn(9, FIRST);
    store.world.kill();
    store.lose_nothing();
    store.world.kill_and_restart();
    store.world.wait_for_rows("orders", 2);
    store.world.klamm(&["archive", "verify", "orders"]);
    store.world.klamm(&["table", "redrive", "orders"]);
    assert_eq!(store.world.query(false, COUNTS), ["2|2"]);
    store.world.klamm(&["archive", "verify", "orders"]);
}

/// Changes the prefix of the table after the first of a plan's files was written.
#[test]
fn a_prefix_that_changes_between_two_files_duplicates_no_row() {
    let store = ProxiedBroker::start(&[]);
    let world = &store.world;
    assert_eq!(world.client().try_create_topic("orders", 1, &TABLE).0, 0);
    store.lose_answers("/tables/");
    let values: [&[u8]; 2] = [b"{\"id\": 1}", b"no JSON"];
    assert_eq!(world.client().produce("orders", &batch(&values)), Ok(0));
    store.wait_until_lost();
    let prefix = "klamm.table.prefix=moved/!{timestamp:yyyy}/";
    world.klamm(&["config", "set", "topic", "orders", prefix]);
    store.lose_nothing();
    world.wait_for_rows("orders", 2);
    assert_eq!(world.query(false, COUNTS), ["1|1"]);
    world.klamm(&["archive", "verify", "orders"]);
}
