//! A minimal schema registry: it responds like Confluent's to `GET /schemas/ids/{id}`, which is all
//! that readers need.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

/// Runs until the process ends.
pub(crate) struct Registry {
    pub(crate) address: SocketAddr,
    is_well: Arc<AtomicBool>,
    schemas: Schemas,
}

type Schemas = Arc<Mutex<BTreeMap<i32, &'static str>>>;

impl Registry {
    /// Starts a registry that responds with errors until [`Registry::recover`].
    pub(crate) fn start(schemas: BTreeMap<i32, &'static str>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("it is bound");
        let is_well = Arc::new(AtomicBool::new(false));
        let knows = is_well.clone();
        let schemas: Schemas = Arc::new(Mutex::new(schemas));
        let known = schemas.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                // Ignore clients that have closed their connection.
                let schemas = known.lock().clone();
                let _ = answer(stream, &schemas, knows.load(Ordering::Relaxed));
            }
        });
        Self {
            address,
            is_well,
            schemas,
        }
    }

    pub(crate) fn learn(&self, id: i32, schema: &'static str) {
        let mut schemas = self.schemas.lock();
        schemas.insert(id, schema);
    }

    pub(crate) fn recover(&self) {
        self.is_well.store(true, Ordering::Relaxed);
    }
}

fn answer(
    stream: TcpStream,
    schemas: &BTreeMap<i32, &'static str>,
    is_well: bool,
) -> std::io::Result<()> {
    let mut lines = BufReader::new(&stream).lines();
    let request = lines.next().transpose()?.unwrap_or_default();
    lines
        .map_while(Result::ok)
        .take_while(|line| !line.is_empty())
        .for_each(drop);
    let id = request
        .split_whitespace()
        .nth(1)
        .and_then(|path| path.strip_prefix("/schemas/ids/")?.split('?').next());
    let schema = id.and_then(|id| schemas.get(&id.parse().ok()?));
    let (status, body) = match schema {
        _ if !is_well => (
            "500 Internal Server Error",
            "{\"error_code\": 50001}".to_owned(),
        ),
        Some(schema) => (
            "200 OK",
            serde_json::json!({ "schema": schema }).to_string(),
        ),
        None => ("404 Not Found", "{\"error_code\": 40403}".to_owned()),
    };
    let length = body.len();
    write!(
        &stream,
        "HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    )
}
