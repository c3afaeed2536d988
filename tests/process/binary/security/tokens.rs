//! Logins with tokens of an identity provider, whose keys the broker fetches over HTTPS.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64_URL;
use kafka_protocol::messages::SaslAuthenticateRequest;
use rcgen::{KeyPair, PKCS_ED25519, SigningKey};
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};

use super::logins::{begin, is_served};
use super::tls::Authority;
use crate::broker::{Broker, serve};
use crate::client::Client;
use crate::support::{TempDir, eventually};

const REFUSED: i16 = 58;

/// An identity provider with one key at a time. Counts the requests for it.
struct Provider {
    port: u16,
    keys: Arc<Mutex<Value>>,
    requests: Arc<AtomicUsize>,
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
        let (served, counted) = (keys.clone(), requests.clone());
        std::thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                counted.fetch_add(1, Ordering::Relaxed);
                let keys = served.lock().unwrap_or_else(PoisonError::into_inner);
                // A broker that stops closes the connection, which matters to nobody.
                let _ = answer(client, &config, &keys.to_string());
            }
        });
        Self {
            port,
            keys,
            requests,
        }
    }

    fn change(&self, key: &Key) {
        *self.keys.lock().unwrap_or_else(PoisonError::into_inner) = key.public();
    }
}

fn answer(client: TcpStream, config: &Arc<ServerConfig>, body: &str) -> std::io::Result<()> {
    let session = ServerConnection::new(config.clone()).map_err(std::io::Error::other)?;
    let mut stream = StreamOwned::new(session, client);
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n") {
        let mut byte = [0];
        stream.read_exact(&mut byte)?;
        request.push(byte[0]);
    }
    let length = body.len();
    write!(
        stream,
        "HTTP/1.1 200 OK\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    )?;
    stream.conn.send_close_notify();
    stream.flush()
}

fn start(dir: &TempDir, authority: &Authority, provider: &Provider) -> Broker {
    let trusted = dir.join("authority.pem");
    std::fs::write(&trusted, authority.certificate.pem()).expect("the directory is writable");
    let url = format!("https://localhost:{}/keys", provider.port);
    let settings = [
        ("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
        ("sasl.enabled.mechanisms", "OAUTHBEARER"),
        ("sasl.oauthbearer.jwks.endpoint.url", &url),
        ("sasl.oauthbearer.expected.issuer", "https://idp"),
        ("sasl.oauthbearer.expected.audience", "kafka"),
    ];
    let mut command = serve(dir, &settings);
    command.env("SSL_CERT_FILE", trusted);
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
    let (dir, authority) = (TempDir::new(), Authority::new());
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
    let (dir, authority) = (TempDir::new(), Authority::new());
    let (old, new) = (Key::new("old"), Key::new("new"));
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
