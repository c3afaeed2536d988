//! Runs `klamm`'s command line against a cluster with TLS and logins: Apache Kafka with one
//! listener for logins over TLS, and one for client certificates. The command line can connect to any
//! cluster.

mod kafka;

use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Instant;

use self::kafka::SecuredKafka;
use crate::args::Args;
use crate::certificates::{Certificates, STORE_PASSWORD};
use crate::install::Part;
use crate::places::RunnerPaths;
use crate::report::Report;
use crate::security::{PASSWORD, USER};

/// The name for filters.
pub(crate) const NAME: &str = "command-line";
pub(crate) const ABOUT: &str = "klamm's command line against Apache Kafka with TLS and logins";
pub(crate) const PARTS: [Part; 2] = [Part::Maven, Part::Openssl];

/// Exit codes of the command line (see `docs/cli.md`).
const DONE: i32 = 0;
const NO_ANSWER: i32 = 3;

const MESSAGE: &str = "over TLS";

/// The name of a check, and its function.
type Check = (&'static str, fn(&Session<'_>) -> Result<(), String>);

const CHECKS: [Check; 11] = [
    ("scram/topics", topics),
    ("scram/records", records),
    ("scram/groups-and-configs", groups_and_configs),
    ("scram/bench", bench),
    ("scram/wrong-password", wrong_password),
    ("login/every-mechanism", every_mechanism),
    ("tls/client-certificate", client_certificate),
    ("tls/encrypted-key", encrypted_key),
    ("tls/key-store", key_store),
    ("tls/unknown-authority", unknown_authority),
    ("tls/without-tls", without_tls),
];

pub(crate) fn run(args: &Args, places: &RunnerPaths, report: &mut Report) {
    let Some(filter) = args.check_filter(NAME) else {
        return;
    };
    let dir = places.run.join(NAME);
    let failures = report.failures();
    let started = Instant::now();
    let prepared = std::fs::create_dir_all(&dir)
        .map_err(|error| error.to_string())
        .and_then(|()| Certificates::make(&dir))
        .and_then(|certificates| {
            let kafka = SecuredKafka::start(places, &dir, &certificates)?;
            Ok((certificates, kafka))
        });
    match prepared {
        Ok((certificates, kafka)) => {
            let session = Session {
                klamm: &places.binary,
                certificates,
                kafka,
            };
            for (name, check) in CHECKS.iter().filter(|(name, _)| name.contains(&filter)) {
                let begun = Instant::now();
                let outcome = check(&session);
                report.case(&format!("{NAME}/{name}"), begun.elapsed(), outcome);
            }
        }
        Err(message) => {
            let name = format!("{NAME}/kafka-starts");
            report.case(&name, started.elapsed(), Err(message));
        }
    }
    places.leave(&dir, report.failures() > failures || args.keep);
}

/// The state shared by all checks.
struct Session<'a> {
    klamm: &'a Path,
    certificates: Certificates,
    kafka: SecuredKafka,
}

impl Session<'_> {
    /// Client properties for a login with a user name.
    fn scram(&self, password: &str, authority: &Path) -> Vec<String> {
        Self::login("SCRAM-SHA-512", password, authority)
    }

    fn login(mechanism: &str, password: &str, authority: &Path) -> Vec<String> {
        vec![
            "security.protocol=SASL_SSL".to_owned(),
            format!("sasl.mechanisms={mechanism}"),
            format!("sasl.username={USER}"),
            format!("sasl.password={password}"),
            format!("ssl.ca.location={}", authority.display()),
        ]
    }

    /// Client properties for TLS, without a client certificate.
    fn tls(&self) -> Vec<String> {
        let authority = self.certificates.authority();
        vec![
            "security.protocol=SSL".to_owned(),
            format!("ssl.ca.location={}", authority.display()),
        ]
    }

    /// Lists topics through the listener that requires a client certificate, which `properties` name.
    fn with_certificate(&self, properties: &[String]) -> Result<(), String> {
        let properties = [&self.tls(), properties].concat();
        self.list_with_both_clients(&self.kafka.tls_address(), &properties)
    }

    /// Topics are listed by librdkafka, and quotas by the client of mirrors.
    fn list_with_both_clients(&self, address: &str, properties: &[String]) -> Result<(), String> {
        for command in ["topic list", "quota list"] {
            expect(&self.run(address, properties, command, "")?, DONE)?;
        }
        Ok(())
    }

    /// Runs `klamm` as a valid user.
    fn klamm(&self, command: &str, input: &str) -> Result<String, String> {
        let properties = self.scram(PASSWORD, &self.certificates.authority());
        let output = self.run(&self.kafka.login_address(), &properties, command, input)?;
        expect(&output, DONE)
    }

    fn run(
        &self,
        address: &str,
        properties: &[String],
        command: &str,
        input: &str,
    ) -> Result<Output, String> {
        use std::io::Write as _;

        let mut klamm = Command::new(self.klamm);
        klamm.args(command.split(' ')).args(["-b", address]);
        for property in properties {
            klamm.args(["-X", property]);
        }
        let mut child = klamm
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| format!("klamm does not start error={error}"))?;
        let stdin = child.stdin.take();
        let written = stdin.map(|mut stdin| stdin.write_all(input.as_bytes()));
        if let Some(Err(error)) = written {
            return Err(format!("klamm does not read error={error}"));
        }
        child.wait_with_output().map_err(|error| error.to_string())
    }

    /// Runs a command that cannot connect. Returns its error output.
    fn complaint(&self, address: &str, properties: &[String]) -> Result<String, String> {
        let output = self.run(address, properties, "topic list --timeout 8s", "")?;
        expect(&output, NO_ANSWER)?;
        Ok(String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

/// The output, if the exit code is the expected one.
fn expect(output: &Output, code: i32) -> Result<String, String> {
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    match output.status.code() {
        Some(found) if found == code => Ok(text),
        found => Err(format!(
            "exit code {found:?} instead of {code}: {text}{}",
            String::from_utf8_lossy(&output.stderr)
        )),
    }
}

fn contains(text: &str, part: &str) -> Result<(), String> {
    match text.contains(part) {
        true => Ok(()),
        false => Err(format!("\"{part}\" is missing in: {text}")),
    }
}

fn topics(session: &Session<'_>) -> Result<(), String> {
    session.klamm("topic create secured --partitions 3 --replication 1", "")?;
    let described = session.klamm("topic describe secured --output json", "")?;
    contains(&described, "\"topic\":\"secured\"")?;
    contains(&session.klamm("topic list", "")?, "secured")
}

fn records(session: &Session<'_>) -> Result<(), String> {
    session.klamm("topic create records --partitions 1 --replication 1", "")?;
    session.klamm("produce records", &format!("{MESSAGE}\n"))?;
    let consumed = session.klamm("consume records --exit-at-end", "")?;
    contains(&consumed, MESSAGE)
}

fn groups_and_configs(session: &Session<'_>) -> Result<(), String> {
    session.klamm("topic create grouped --partitions 1 --replication 1", "")?;
    session.klamm("produce grouped", &format!("{MESSAGE}\n"))?;
    let consume = "consume grouped --group readers --from beginning --count 1";
    contains(&session.klamm(consume, "")?, MESSAGE)?;
    contains(&session.klamm("group list", "")?, "readers")?;
    session.klamm("config set topic grouped retention.ms=3600000", "")?;
    let configs = session.klamm("config get topic grouped", "")?;
    contains(&configs, "3600000")
}

fn bench(session: &Session<'_>) -> Result<(), String> {
    let command = "bench --rate 500 --size 100 --partitions 2 --replication 1 --producers 1 \
                   --consumers 1 --seconds 2 --warm-up 1 --output json";
    let report = session.klamm(command, "")?;
    let report: serde_json::Value =
        serde_json::from_str(&report).map_err(|error| format!("{error}: {report}"))?;
    let messages = &report["messages"];
    match (&messages["acknowledged"], &messages["consumed"]) {
        (acknowledged, consumed) if acknowledged == 1000 && consumed == 1000 => Ok(()),
        _ => Err(format!(
            "1000 should be acknowledged and consumed: {messages}"
        )),
    }
}

fn wrong_password(session: &Session<'_>) -> Result<(), String> {
    let properties = session.scram("not it", &session.certificates.authority());
    let said = session.complaint(&session.kafka.login_address(), &properties)?;
    contains(&said.to_lowercase(), "authentication failed")
}

fn every_mechanism(session: &Session<'_>) -> Result<(), String> {
    for mechanism in ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] {
        let properties = Session::login(mechanism, PASSWORD, &session.certificates.authority());
        session
            .list_with_both_clients(&session.kafka.login_address(), &properties)
            .map_err(|message| format!("{mechanism}: {message}"))?;
    }
    Ok(())
}

fn client_certificate(session: &Session<'_>) -> Result<(), String> {
    let (certificate, key) = session.certificates.client();
    session.with_certificate(&[
        format!("ssl.certificate.location={}", certificate.display()),
        format!("ssl.key.location={}", key.display()),
    ])?;
    // Without a client certificate, the connection is refused.
    let properties = session.tls();
    let said = session.complaint(&session.kafka.tls_address(), &properties);
    said.map(drop)
}

fn encrypted_key(session: &Session<'_>) -> Result<(), String> {
    let (certificate, _) = session.certificates.client();
    let key = session.certificates.encrypted_key();
    session.with_certificate(&[
        format!("ssl.certificate.location={}", certificate.display()),
        format!("ssl.key.location={}", key.display()),
        format!("ssl.key.password={STORE_PASSWORD}"),
    ])
}

fn key_store(session: &Session<'_>) -> Result<(), String> {
    let store = session.certificates.client_store();
    session.with_certificate(&[
        format!("ssl.keystore.location={}", store.display()),
        format!("ssl.keystore.password={STORE_PASSWORD}"),
    ])
}

fn unknown_authority(session: &Session<'_>) -> Result<(), String> {
    let properties = session.scram(PASSWORD, &session.certificates.other_authority());
    let said = session.complaint(&session.kafka.login_address(), &properties)?;
    contains(&said.to_lowercase(), "certificate verify failed")
}

fn without_tls(session: &Session<'_>) -> Result<(), String> {
    let said = session.complaint(&session.kafka.tls_address(), &[])?;
    contains(&said, &session.kafka.tls_address())
}
