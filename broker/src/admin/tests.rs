//! Tests the admin port while the data plane does not respond.
#![expect(
    clippy::disallowed_methods,
    reason = "the tests use the port like its users, over a socket"
)]

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use klamm_data_plane::health::Phase;
use klamm_settings::{DiagnosticsConfig, LogFormat, logging};
use tokio::sync::mpsc;

use super::*;
use crate::broker::data_plane_handle::Question;

struct Port {
    address: SocketAddr,
    health: Arc<Health>,
    counters: Arc<Counters>,
    /// A data plane that hangs: questions are never received.
    _questions: mpsc::Receiver<Question>,
}

impl Port {
    fn start() -> Self {
        let clock = Clock::start();
        let (data_plane, unanswered) = DataPlaneHandle::new();
        let health = Arc::new(Health::new(clock.now()));
        let counters = Arc::new(Counters::default());
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        listener.set_nonblocking(true).expect("a socket");
        let address = listener.local_addr().expect("it is bound");
        let subject = Subject {
            clock,
            started_at: clock.wall(),
            health: health.clone(),
            settled_after: std::time::Duration::ZERO,
            counters: counters.clone(),
            data_plane,
            log: logging::prepare(&DiagnosticsConfig {
                log_level: "info".to_owned(),
                log_format: LogFormat::Text,
                audit_log: None,
            })
            .1,
        };
        let protection = Protection {
            host: None,
            tls: None,
            has_authorizer: false,
            has_open_metrics: false,
        };
        start(
            Some(listener),
            crate::admin_channel::AdminChannel::new().1,
            subject,
            protection,
        )
        .expect("a thread");
        Self {
            address,
            health,
            counters,
            _questions: unanswered,
        }
    }

    fn ask(&self, request: &str) -> String {
        let mut stream = TcpStream::connect(self.address).expect("it listens");
        let request = format!("{request} HTTP/1.1\r\nHost: localhost\r\n\r\n");
        stream.write_all(request.as_bytes()).expect("it reads");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("it answers");
        answer
    }
}

#[test]
fn metrics_are_available_while_the_data_plane_hangs() {
    let port = Port::start();
    port.health.enter(Phase::Running);
    port.counters.appended.add(7, 70);
    for _ in 0..2 {
        let metrics = port.ask("GET /metrics");
        assert!(metrics.contains("\nklamm_appended_records_total 7\n"));
        assert!(metrics.contains("\nklamm_partitions{state=\"online\"} 0\n"));
    }
}

#[test]
fn readiness_follows_the_brokers_start_and_stop() {
    let port = Port::start();
    let check = |expected: &str, why: &str| {
        let answer = port.ask("GET /health/ready");
        assert!(answer.starts_with(expected), "{answer}");
        assert!(answer.contains(why), "{answer}");
        assert!(port.ask("GET /health/live").starts_with("HTTP/1.1 200"));
    };
    check("HTTP/1.1 503", "starting");
    port.health.enter(Phase::Running);
    check("HTTP/1.1 200", "ok");
    port.health.enter(Phase::Stopping);
    check("HTTP/1.1 503", "stopping");
}
