//! A broker whose archive can be queried with DuckDB.

use serde_json::Value;

use crate::broker::{Broker, serve_with, usual_settings};
use crate::client::Client;
use crate::http::ask;
use crate::needs;
use crate::process::{binary, command};
use crate::support::settings::Settings;
use crate::support::{TempDir, eventually};
use crate::tables::python::python;

/// Settings of a topic with a table whose rows appear after a second.
pub(crate) const TABLE: [(&str, &str); 3] = [
    ("remote.storage.enable", "true"),
    ("klamm.table.enable", "true"),
    ("klamm.table.flush.ms", "1000"),
];

/// A Python program that runs SQL statements and prints the first column of the last one's rows,
/// one per line.
const DUCKDB: &str = "\
import duckdb, glob, os, sys
database = duckdb.connect(config={'allow_unsigned_extensions': 'true'})
packages = os.path.dirname(os.path.dirname(duckdb.__file__))
for extension in glob.glob(packages + '/**/httpfs.duckdb_extension', recursive=True):
    database.execute(f\"LOAD '{extension}'\")
for statement in sys.argv[1:]:
    rows = database.execute(statement).fetchall()
for row in rows:
    print(row[0])
";

/// A broker that archives every second, and its directory.
pub(crate) struct World {
    dir: TempDir,
    settings: Settings,
    broker: Option<Broker>,
    /// SQL statement with the credentials for the bucket.
    secret: Option<String>,
}

impl World {
    pub(crate) fn start(settings: &[(&str, &str)]) -> Self {
        needs::program("python3");
        let soon = [
            ("klamm.admin.listener", "127.0.0.1:0"),
            ("klamm.archive.interval.ms", "1000"),
            ("log.retention.check.interval.ms", "50"),
            ("log.initial.task.delay.ms", "0"),
            ("log.segment.delete.delay.ms", "0"),
        ];
        let dir = TempDir::new();
        let mut world = Self {
            settings: usual_settings(&dir, &[&soon, settings].concat()),
            dir,
            broker: None,
            secret: None,
        };
        world.kill_and_restart();
        world
    }

    pub(crate) fn with_secret(self, secret: String) -> Self {
        let secret = Some(secret);
        Self { secret, ..self }
    }

    pub(crate) fn kill(&mut self) {
        if let Some(broker) = self.broker.take() {
            broker.kill();
        }
    }

    pub(crate) fn says(&self, text: &str) {
        self.broker().says(text);
    }

    pub(crate) fn kill_and_restart(&mut self) {
        self.kill();
        self.broker = Some(Broker::run(serve_with(&self.dir, &self.settings)));
    }

    fn broker(&self) -> &Broker {
        self.broker.as_ref().expect("it runs")
    }

    pub(crate) fn client(&self) -> Client {
        self.broker().client()
    }

    pub(crate) fn port(&self) -> u16 {
        self.broker().port()
    }

    /// Runs `klamm` with these arguments and returns its output.
    pub(crate) fn klamm(&self, words: &[&str]) -> String {
        let output = self.try_klamm(words);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{words:?}: {errors}");
        String::from_utf8(output.stdout).expect("text")
    }

    /// The value of a metric without labels.
    pub(crate) fn metric(&self, name: &str) -> Option<u64> {
        let metrics = ask(self.broker().admin_port(), "GET", "/metrics", "")?.body;
        let mut values = metrics.lines().filter_map(|line| line.strip_prefix(name));
        values.find_map(|value| value.trim().parse().ok())
    }

    pub(crate) fn try_klamm(&self, words: &[&str]) -> std::process::Output {
        let mut command = command(binary());
        let admin = format!("127.0.0.1:{}", self.broker().admin_port());
        command.args(words).env("KLAMM_ADMIN", admin);
        command.env("KLAMM_BOOTSTRAP", format!("127.0.0.1:{}", self.port()));
        command.output().expect("it can be started")
    }

    /// The partitions of a topic in the output of `klamm archive status`.
    pub(crate) fn partitions(&self, topic: &str) -> Vec<Value> {
        let status = self.klamm(&["tier", "status", "--output", "json"]);
        let status: Value = serde_json::from_str(&status).expect("JSON");
        let all = status["partitions"].as_array().expect("a list").iter();
        all.filter(|partition| partition["topic"] == topic)
            .cloned()
            .collect()
    }

    pub(crate) fn wait_for_rows(&self, topic: &str, count: i64) {
        eventually("all records are rows", || {
            let partitions = self.partitions(topic);
            let ends = partitions
                .iter()
                .map(|partition| partition["table"]["end"].as_i64());
            (ends.sum::<Option<i64>>() == Some(count)).then_some(())
        });
    }

    pub(crate) fn wait_until_gone(&self, topic: &str) {
        eventually("records leave the disk", || {
            let partitions = self.partitions(topic);
            let is_gone = |partition: &Value| partition["local_start"].as_i64() > Some(500);
            partitions.iter().all(is_gone).then_some(())
        });
    }

    /// Defines the table, or its error table, in DuckDB and runs the query. Returns the first
    /// column of the result.
    pub(crate) fn query(&self, is_of_errors: bool, query: &str) -> Vec<String> {
        let mut words = vec!["table", "ddl", "orders", "--engine", "duckdb"];
        words.extend(is_of_errors.then_some("--errors"));
        let definition = self.klamm(&words);
        let secret = self.secret.as_deref();
        let statements: Vec<_> = secret.into_iter().chain([&*definition, query]).collect();
        python(DUCKDB, &statements)
    }
}
