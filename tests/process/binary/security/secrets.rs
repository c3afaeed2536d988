//! No secret may leave the broker: neither those of its settings, nor passwords that clients send.

use std::path::Path;

use kafka_protocol::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{
    AlterConfigsRequest, ApiVersionsRequest, DescribeConfigsRequest,
    DescribeUserScramCredentialsRequest,
};

use super::logins::log_in;
use crate::binary::admin_port::port_of;
use crate::broker::{Broker, read};
use crate::http::{ask_over, connect};
use crate::process::{binary, command};
use crate::requests::text;
use crate::support::{TempDir, eventually};

/// Part of every secret in this test, except the password of a keystore.
const PLANTED: &str = "planted";
const KEYSTORE_PASSWORD: &str = "changeit";

const SETTINGS: &str = r#"
listeners=SASL_PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0
klamm.admin.listener=127.0.0.1:0
klamm.audit.log=audit.log
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:alice
sasl.enabled.mechanisms=PLAIN
listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="planted-plain";
listener.name.ssl.ssl.keystore.location=KEYSTORE
listener.name.ssl.ssl.keystore.password=changeit
delegation.token.secret.key=planted-token-key
klamm.cluster.secret=planted0000000000000000000000000000000000000
klamm.initial.users=bob=SCRAM-SHA-512=[password=planted-initial]
"#;

/// `alice:planted-plain` and `alice:planted-typo`.
const HTTP_LOGINS: [(&str, u16); 2] = [
    ("Basic YWxpY2U6cGxhbnRlZC1wbGFpbg==", 200),
    ("Basic YWxpY2U6cGxhbnRlZC10eXBv", 401),
];

const BROKER: i8 = 4;

fn start(dir: &TempDir) -> Broker {
    let keystore = crate::support::root().join("identity/testdata/stores/java17.p12");
    let settings = SETTINGS.replace("KEYSTORE", keystore.to_str().expect("the path is text"));
    let data = dir.data();
    let settings = format!("{settings}\nlog.dirs={}\n", data.display());
    std::fs::write(dir.join("server.properties"), settings).expect("the directory is writable");
    let mut serve = command(binary());
    serve.current_dir(dir.path());
    serve.args(["serve", "--config", "server.properties"]);
    Broker::run(serve)
}

#[test]
fn no_secret_is_logged_answered_or_stored_as_it_is() {
    let dir = TempDir::new();
    let broker = start(&dir);
    let admin_port = port_of(&broker.process);
    let mut answers = Vec::new();
    let mut send = |login, method, path, body| {
        let stream = connect(admin_port).expect("it listens");
        let answer = ask_over(stream, (method, path, login), body).expect("an answer");
        answers.push(format!("{answer:?}"));
        answer.status
    };
    let (alice, _) = HTTP_LOGINS[0];
    assert_eq!(send(alice, "PUT", "/log/level", "trace"), 200);
    for (login, status) in HTTP_LOGINS {
        assert_eq!(send(login, "GET", "/archive", ""), status);
    }
    for path in ["/", "/metrics", "/log/level", "/replays", "/recovery"] {
        assert_eq!(send(alice, "GET", path, ""), 200, "{path}");
    }

    let mut client = broker.client();
    assert_ne!(log_in(&mut client, "planted-typo").0, 0);
    let mut client = broker.client();
    client.call(3, &ApiVersionsRequest::default());
    assert_eq!(log_in(&mut client, "planted-plain").0, 0);
    let resource = DescribeConfigsResource::default()
        .with_resource_type(BROKER)
        .with_resource_name(text("1"));
    let request = DescribeConfigsRequest::default()
        .with_resources(vec![resource])
        .with_include_synonyms(true);
    let described = format!("{:?}", client.call(4, &request));
    assert!(described.contains("ssl.keystore.password"), "{described}");
    answers.push(described);
    // A password in the wrong place.
    let config = AlterableConfig::default()
        .with_name(text("delegation.token.secret.key"))
        .with_value(Some(text("planted-dynamic")));
    let resource = AlterConfigsResource::default()
        .with_resource_type(BROKER)
        .with_resource_name(text("1"))
        .with_configs(vec![config]);
    let request = AlterConfigsRequest::default().with_resources(vec![resource]);
    answers.push(format!("{:?}", client.call(2, &request)));
    let request = DescribeUserScramCredentialsRequest::default();
    let users = format!("{:?}", client.call(0, &request));
    assert!(users.contains("bob"), "{users}");
    answers.push(users);

    let audit_log = dir.join("audit.log");
    eventually("both failed logins in the audit log", || {
        let lines = std::fs::read_to_string(&audit_log).ok()?;
        (lines.matches("wrong password user=alice").count() == 2).then_some(())
    });
    let lines = broker.stop();
    assert!(lines.iter().any(|line| line.contains("[hidden]")));
    assert!(lines.iter().any(|line| line.contains("DEBUG")));
    for text in answers.iter().chain(&lines) {
        assert!(!text.contains(PLANTED), "{text}");
        assert!(!text.contains(KEYSTORE_PASSWORD), "{text}");
    }
    let mut files = vec![audit_log];
    files.extend(files_below(&dir.data()));
    assert!(files.len() > 5, "{files:?}");
    for file in files {
        let content = read(&file);
        let mut parts = content.windows(PLANTED.len());
        let is_there = parts.any(|part| part == PLANTED.as_bytes());
        assert!(!is_there, "a secret is in {}", file.display());
    }
}

fn files_below(dir: &Path) -> Vec<std::path::PathBuf> {
    let entries = std::fs::read_dir(dir).expect("the directory exists");
    let paths = entries.map(|entry| entry.expect("the directory can be read").path());
    let below = paths.flat_map(|path| match path.is_dir() {
        true => files_below(&path),
        false => vec![path],
    });
    below.collect()
}
