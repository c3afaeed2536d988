//! Apache Kafka with a listener for logins over TLS and one for client certificates.

use std::path::Path;

use klamm_test_support::cluster::Cluster;

use crate::args::Target;
use crate::certificates::Certificates;
use crate::places::{KAFKA_LOGS, RunnerPaths};
use crate::security::{PASSWORD, Protocol, USER, login_settings, tls_settings};

/// A running broker, which is killed when this is dropped.
pub(super) struct SecuredKafka {
    login_port: u16,
    tls_port: u16,
    _cluster: Cluster,
}

impl SecuredKafka {
    pub(super) fn start(
        places: &RunnerPaths,
        dir: &Path,
        certificates: &Certificates,
    ) -> Result<Self, String> {
        let mut cluster = Cluster::new(&places.program(Target::Kafka, &[KAFKA_LOGS]), dir, 1);
        let plain = format!("PLAINTEXT://127.0.0.1:{}", cluster.nodes[0].port);
        let [login_port, tls_port] = [(); 2].map(|()| cluster.ports.add());
        let listeners =
            |host| format!("{plain},SASL_SSL://{host}:{login_port},SSL://{host}:{tls_port}");
        cluster.set(&[
            ("listeners", listeners("127.0.0.1")),
            ("advertised.listeners", listeners("localhost")),
            ("ssl.client.auth", "required".to_owned()),
        ]);
        cluster.set(&login_settings(Protocol::SaslSsl, None));
        cluster.set(&tls_settings(certificates));
        // The first user has to be created before the broker starts.
        let user = |hash| format!("SCRAM-SHA-{hash}=[name={USER},password=\"{PASSWORD}\"]");
        cluster.format(&["--add-scram", &user(256), "--add-scram", &user(512)])?;
        cluster.start()?;
        Ok(Self {
            login_port,
            tls_port,
            _cluster: cluster,
        })
    }

    /// The address for logins. It contains the host name, as the certificate does.
    pub(super) fn login_address(&self) -> String {
        format!("localhost:{}", self.login_port)
    }

    /// The address for client certificates.
    pub(super) fn tls_address(&self) -> String {
        format!("localhost:{}", self.tls_port)
    }
}
