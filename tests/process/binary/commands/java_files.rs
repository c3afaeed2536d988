//! Files of client properties that were made for Kafka's Java tools.

use p12_keystore::{
    Certificate, EncryptionAlgorithm, KeyStore, KeyStoreEntry, PrivateKey, PrivateKeyChain,
};

use super::{CommandResult, World};
use crate::binary::security::tls::{Authority, Identity};
use crate::support::{TempDir, root};

/// Runs a command with properties in addition to those that all clients of [`start`] need.
fn run(world: &World, properties: &str) -> CommandResult {
    // The broker's certificate is for localhost, and its address is 127.0.0.1.
    let common = "security.protocol=SSL\nssl.endpoint.identification.algorithm=\n";
    let file = format!("{common}{properties}\n");
    std::fs::write(world.dir.join("java.properties"), file).expect("written");
    let words = ["group", "list", "--command-config", "java.properties"];
    world.run(&[words.as_slice(), &["--timeout", "10s"]].concat())
}

/// A broker that requires certificates of its clients, and has its own in `files`.
fn start(files: &TempDir) -> (World, Authority, Identity) {
    let authority = Authority::new();
    authority.sign("localhost").save(&files.join("broker.pem"));
    let trusted = files.join("authority.pem");
    std::fs::write(&trusted, authority.certificate.pem()).expect("written");
    let keystore = files.join("broker.pem");
    let world = World::with(&[
        ("listeners", "SSL://127.0.0.1:0"),
        ("ssl.client.auth", "required"),
        ("ssl.keystore.location", keystore.to_str().expect("text")),
        ("ssl.truststore.location", trusted.to_str().expect("text")),
    ]);
    let client = authority.sign("client");
    client.save(&world.dir.join("client.pem"));
    std::fs::copy(trusted, world.dir.join("authority.pem")).expect("copied");
    (world, authority, client)
}

/// Writes a store like Java 8, whose encryption OpenSSL no longer reads.
fn save(world: &World, name: &str, password: &str, entry: KeyStoreEntry) {
    let mut store = KeyStore::new();
    store.add_entry("one", entry);
    let writer = store.writer(password);
    let writer = writer.encryption_algorithm(EncryptionAlgorithm::PbeWithShaAnd40BitRc4Cbc);
    let bytes = writer.write().expect("it can be written");
    std::fs::write(world.dir.join(name), bytes).expect("written");
}

#[test]
fn javas_stores_are_used() {
    let files = TempDir::new();
    let (world, authority, client) = start(&files);
    let certificate =
        |one: &rcgen::Certificate| Certificate::from_der(one.der()).expect("it is a certificate");
    let trusted = KeyStoreEntry::Certificate(certificate(&authority.certificate));
    save(&world, "trusted.jks", "chängeit\\", trusted);
    let key = PrivateKey::from_der(&client.key.serialize_der()).expect("it is a key");
    let chain = PrivateKeyChain::new("one", key, [certificate(&client.certificate)]);
    save(
        &world,
        "client.p12",
        "secret",
        KeyStoreEntry::PrivateKeyChain(chain),
    );

    let truststore = "ssl.truststore.location=trusted.jks\nssl.truststore.type=JKS\n";
    let keystore = "ssl.keystore.location=client.p12\nssl.keystore.password=secret\n";
    let password = "ssl.truststore.password=ch\\u00e4ngeit\\\\\n";
    run(&world, &[truststore, password, keystore].concat()).refused(0, &[]);

    let wrong = "ssl.truststore.password=wrong\n";
    let refused = run(&world, &[truststore, wrong, keystore].concat());
    refused.refused(2, &["ssl.truststore.location", "trusted.jks", "password"]);
    let without_key = run(&world, &[truststore, password].concat());
    without_key.refused(3, &["certificate"]);
}

/// The broker's certificate is an X.509 v1 certificate for no host, as in many guides to Kafka.
#[test]
fn one_file_works_on_all_ports() {
    let stores = root().join("identity/testdata/stores");
    let path = |name: &str| stores.join(name).display().to_string();
    let keystore = path("v1.pem");
    let jks = path("java.jks");
    let world = World::with(&[
        ("listeners", "SASL_SSL://127.0.0.1:0"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        (
            "klamm.initial.users",
            "alice=SCRAM-SHA-256=[password=secret]",
        ),
        (
            "authorizer.class.name",
            "kafka.security.authorizer.AclAuthorizer",
        ),
        ("super.users", "User:alice"),
        ("klamm.http.listeners", "127.0.0.1:0"),
        ("ssl.keystore.location", &keystore),
        ("ssl.truststore.location", &jks),
        ("ssl.truststore.password", "changeit"),
        ("listener.name.sasl_ssl.ssl.client.auth", "required"),
        ("listener.name.admin.ssl.client.auth", "required"),
        ("listener.name.http.ssl.client.auth", "required"),
    ]);
    std::fs::write(world.dir.join("secrets"), "password=secret").expect("written");
    let file = format!(
        "security.protocol=SASL_SSL \nsasl.mechanism=PLAIN\nssl.endpoint.identification.algorithm=\n\
         sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
           username='alice' password='${{file:secrets:password}}';\n\
         config.providers=file\n\
         config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider\n\
         ssl.truststore.location={jks}\nssl.truststore.password=changeit\n\
         ssl.keystore.location={jks}\nssl.keystore.password=changeit\n\
         client.dns.lookup=use_all_dns_ips\nschema.registry.url=https://registry.invalid\n\
         basic.auth.credentials.source=USER_INFO\nzookeeper.connect=localhost:2181\n"
    );
    std::fs::write(world.dir.join("java.properties"), file).expect("written");
    let url = |port: &str| {
        let line = world.broker.says(&format!("{port}: https://"));
        line[line.find("https://").expect("it is there")..]
            .trim()
            .to_owned()
    };
    let admin = url("admin port");
    let http = url("console");
    for words in [
        &["topic", "create", "t"][..],
        &["cluster", "status", "--admin", &admin],
        &["search", "t", "--http", &http],
    ] {
        let did = world.run(&[words, &["--command-config", "java.properties"]].concat());
        assert!(
            did.code == 0 && !did.err.contains("ignored"),
            "{words:?}: {}",
            did.err
        );
    }
}

#[test]
fn pem_is_used_from_files_and_properties() {
    let files = TempDir::new();
    let (world, authority, client) = start(&files);
    let pem = "ssl.truststore.type=PEM\nssl.truststore.location=authority.pem\n\
                 ssl.keystore.type=PEM\nssl.keystore.location=client.pem\n";
    run(&world, pem).refused(0, &[]);

    let value = |pem: &str| pem.trim().replace('\n', " \\\n  ");
    let texts = format!(
        "ssl.truststore.type=PEM\nssl.truststore.certificates={}\nssl.keystore.type=PEM\n\
         ssl.keystore.key={}\nssl.keystore.certificate.chain={}\n",
        value(&authority.certificate.pem()),
        value(&client.key.serialize_pem()),
        value(&client.certificate.pem()),
    );
    run(&world, &texts).refused(0, &[]);
}
