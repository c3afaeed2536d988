//! Logins with tokens of an identity provider, whose keys the broker fetches over HTTP.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64_URL;
use kafka_protocol::messages::SaslAuthenticateRequest;
use parking_lot::Mutex;
use rcgen::{KeyPair, PKCS_ED25519, SigningKey};
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};

use super::logins::{begin, is_served};
use super::tls::Authority;
use crate::binary::http_api::CONSOLE;
use crate::binary::registry::{register, registry_of};
use crate::broker::{Broker, refuses, serve};
use crate::client::Client;
use crate::support::settings::REGISTRY;
use crate::support::{TempDir, eventually};

const REFUSED: i16 = 58;

/// An identity provider with one key at a time. Counts the requests for it.
struct Provider {
    port: u16,
    keys: Arc<Mutex<Value>>,
    requests: Arc<AtomicUsize>,
    /// How many of the next requests get the status 503.
    failures: Arc<AtomicUsize>,
}

/// A key of the provider, with its id.
struct Key {
    id: &'static str,
    pair: KeyPair,
}

impl Key {
    fn new(id: &'static str) -> Self {
        let pair = KeyPair::generate_for(&PKCS_ED25519).expect("keys can be generated");
        Self { id, pair }
    }

    fn public(&self) -> Value {
        let x = BASE64_URL.encode(self.pair.public_key_raw());
        json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": self.id, "x": x}]})
    }

    /// A token for `alice` that expires this many seconds from now.
    fn token(&self, expires_in: i64) -> String {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let now = now.expect("it is later than 1970").as_secs().cast_signed();
        let header = json!({"alg": "EdDSA", "kid": self.id});
        let claims = json!({
            "sub": "alice", "iss": "https://idp", "aud": "kafka", "scope": "kafka",
            "iat": now - 3600, "exp": now + expires_in,
        });
        let parts = [header, claims].map(|part| BASE64_URL.encode(part.to_string()));
        let text = parts.join(".");
        let signature = self.pair.sign(text.as_bytes()).expect("the key can sign");
        format!("{text}.{}", BASE64_URL.encode(signature))
    }
}

impl Provider {
    fn start(authority: &Authority, key: &Key) -> Self {
        let identity = authority.sign("localhost");
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("the provider supports them")
            .with_no_client_auth()
            .with_single_cert(
                vec![identity.certificate.der().clone()],
                PrivateKeyDer::Pkcs8(identity.key.serialize_der().into()),
            );
        let config = Arc::new(config.expect("the key belongs to the certificate"));
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("there is a port");
        let port = listener.local_addr().expect("it is bound").port();
        let keys = Arc::new(Mutex::new(key.public()));
        let requests = Arc::new(AtomicUsize::new(0));
        let failures = Arc::new(AtomicUsize::new(0));
        let served = keys.clone();
        let counted = requests.clone();
        let failing = failures.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                counted.fetch_add(1, Ordering::Relaxed);
                let keys = served.lock();
                // A broker that stops closes the connection, which matters to nobody.
                let failed = failing.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| {
                    left.checked_sub(1)
                });
                let _ = serve_keys(client, &config, failed.is_err().then(|| keys.to_string()));
            }
        });
        Self {
            port,
            keys,
            requests,
            failures,
        }
    }

    fn change(&self, key: &Key) {
        *self.keys.lock() = key.public();
    }
}

/// Answers one request, with or without TLS.
fn serve_keys(
    mut client: TcpStream,
    config: &Arc<ServerConfig>,
    keys: Option<String>,
) -> std::io::Result<()> {
    let mut first = [0];
    client.peek(&mut first)?;
    if first == *b"G" {
        return answer(&mut client, keys);
    }
    let session = ServerConnection::new(config.clone()).map_err(std::io::Error::other)?;
    let mut stream = StreamOwned::new(session, client);
    answer(&mut stream, keys)?;
    stream.conn.send_close_notify();
    stream.flush()
}

fn answer(stream: &mut (impl Read + Write), keys: Option<String>) -> std::io::Result<()> {
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n") {
        let mut byte = [0];
        stream.read_exact(&mut byte)?;
        request.push(byte[0]);
    }
    let (status, body) = match keys {
        None => ("503 Service Unavailable", String::new()),
        Some(keys) if request.starts_with(b"GET /keys ") => ("200 OK", keys),
        Some(_) => ("302 Found\r\nLocation: /keys", String::new()),
    };
    let length = body.len();
    write!(
        stream,
        "HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    )
}

/// Prepares a broker that fetches keys from this URL. The authority's certificate is in `authority.pem`.
fn prepare(dir: &TempDir, authority: &Authority, url: &str, more: &[(&str, &str)]) -> Command {
    let trusted = dir.join("authority.pem");
    std::fs::write(&trusted, authority.certificate.pem()).expect("the directory is writable");
    let settings = [
        ("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
        ("sasl.enabled.mechanisms", "OAUTHBEARER"),
        ("sasl.oauthbearer.jwks.endpoint.url", url),
        ("sasl.oauthbearer.expected.issuer", "https://idp"),
        ("sasl.oauthbearer.expected.audience", "kafka"),
    ];
    serve(dir, &[&settings[..], more].concat())
}

fn start(dir: &TempDir, authority: &Authority, provider: &Provider) -> Broker {
    let url = format!("https://localhost:{}/keys", provider.port);
    let mut command = prepare(dir, authority, &url, &[]);
    command.env("SSL_CERT_FILE", dir.join("authority.pem"));
    Broker::run(command)
}

/// Logs in with a token. Returns the error code and the lifetime of the session.
fn log_in(client: &mut Client, token: &str) -> (i16, i64) {
    assert_eq!(begin(client, 1, "OAUTHBEARER"), 0);
    let message = format!("n,,\u{1}auth=Bearer {token}\u{1}\u{1}").into_bytes();
    let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
    let mut response = client.call(2, &request);
    if !response.auth_bytes.is_empty() {
        // The client has to confirm that its token is not valid.
        let request = SaslAuthenticateRequest::default().with_auth_bytes(vec![1].into());
        response = client.call(2, &request);
        let text = response.error_message.as_ref().map(|text| text.to_string());
        assert_eq!(text.as_deref(), Some(r#"{"status":"invalid_token"}"#));
    }
    (response.error_code, response.session_lifetime_ms)
}

#[test]
fn a_client_is_served_until_its_token_expires() {
    let dir = TempDir::new();
    let authority = Authority::new();
    let key = Key::new("one");
    let provider = Provider::start(&authority, &key);
    let broker = start(&dir, &authority, &provider);
    let mut client = broker.client();
    let (error, lifetime) = log_in(&mut client, &key.token(600));
    assert_eq!(error, 0);
    assert!((590_000..=600_000).contains(&lifetime), "{lifetime}");
    assert!(is_served(&mut client));

    let mut brief = broker.client();
    assert_eq!(log_in(&mut brief, &key.token(2)).0, 0);
    assert!(is_served(&mut brief));
    eventually("the end of the session", || {
        (!is_served(&mut brief)).then_some(())
    });
    assert_eq!(log_in(&mut broker.client(), &key.token(-60)).0, REFUSED);
    broker.says("the token has expired");
    broker.stop();
}

#[test]
fn keys_are_fetched_for_new_tokens_and_not_for_each_forged_one() {
    let dir = TempDir::new();
    let authority = Authority::new();
    let old = Key::new("old");
    let new = Key::new("new");
    let provider = Provider::start(&authority, &old);
    let broker = start(&dir, &authority, &provider);
    let log_in = |key: &Key| log_in(&mut broker.client(), &key.token(600)).0;
    assert_eq!(log_in(&old), 0);
    for _ in 0..30 {
        assert_eq!(log_in(&Key::new("forged")), REFUSED);
    }
    let requests = provider.requests.load(Ordering::Relaxed);
    assert!(requests <= 2, "{requests} requests");
    provider.change(&new);
    eventually("the new key", || (log_in(&new) == 0).then_some(()));
    assert_eq!(log_in(&old), REFUSED, "its key was withdrawn");
    broker.stop();
}

#[test]
fn keys_are_fetched_as_in_kafka() {
    let authority = Authority::new();
    let key = Key::new("one");
    let provider = Provider::start(&authority, &key);
    let with = |dir: &TempDir, scheme: &str, truststore: &str| {
        let module = format!(
            "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
             ssl.truststore.type=PEM ssl.truststore.location=\"{truststore}\";"
        );
        let jaas = (
            "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config",
            module.as_str(),
        );
        let url = format!("{scheme}://localhost:{}/moved", provider.port);
        prepare(dir, &authority, &url, &[jaas])
    };
    for scheme in ["http", "https"] {
        let dir = TempDir::new();
        provider.failures.store(2, Ordering::Relaxed);
        let broker = Broker::run(with(&dir, scheme, "authority.pem"));
        assert_eq!(
            log_in(&mut broker.client(), &key.token(600)).0,
            0,
            "{scheme}"
        );
        broker.stop();
    }
    refuses(with(&TempDir::new(), "https", "lost.pem"), &["lost.pem"]);
}

#[test]
fn without_keys_a_client_is_disconnected_instead_of_refused() {
    let dir = TempDir::new();
    let authority = Authority::new();
    let key = Key::new("one");
    let provider = Provider::start(&authority, &key);
    provider.failures.store(usize::MAX, Ordering::Relaxed);
    let url = format!("http://localhost:{}/keys", provider.port);
    let brief = ("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", "0");
    let broker = Broker::run(prepare(&dir, &authority, &url, &[brief]));
    broker.says("cannot fetch the keys");
    let mut client = broker.client();
    assert_eq!(begin(&mut client, 1, "OAUTHBEARER"), 0);
    let message = format!("n,,\u{1}auth=Bearer {}\u{1}\u{1}", key.token(600)).into_bytes();
    let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
    assert!(client.try_call(2, &request).is_err());
    broker.says("the keys of the identity provider cannot be fetched");
    broker.stop();
}

#[test]
fn the_schema_registry_accepts_only_valid_tokens() {
    let dir = TempDir::new();
    let authority = Authority::new();
    let key = Key::new("one");
    let provider = Provider::start(&authority, &key);
    let url = format!("https://localhost:{}/keys", provider.port);
    let mut command = prepare(&dir, &authority, &url, &[CONSOLE, REGISTRY]);
    command.env("SSL_CERT_FILE", dir.join("authority.pem"));
    let broker = Broker::run(command);
    let api = registry_of(&broker);
    let register_with = |token: &str| register(&api.with(&["--oauth2-bearer", token]), "int");
    assert_eq!(register_with(&key.token(600))["id"], 1);
    assert_eq!(register(&api, "int")["error_code"], 40101);
    assert_eq!(register_with(&key.token(-600))["error_code"], 40101);
    assert_eq!(
        register_with(&Key::new("one").token(600))["error_code"],
        40101
    );
    broker.stop();
}
