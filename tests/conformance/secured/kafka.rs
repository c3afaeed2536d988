//! Apache Kafka with a listener for logins over TLS and one for client certificates.

use std::path::Path;

use crate::broker::{KAFKA_SETTINGS, await_answers, formatted_kafka};
use crate::certificates::Certificates;
use crate::places::RunnerPaths;
use crate::ports::Ports;
use crate::process::{Output, Process};
use crate::security::{LISTENER_PROTOCOLS, PASSWORD, Protocol, USER, login_settings, tls_settings};

/// A running broker, which is killed when this is dropped.
pub(super) struct SecuredKafka {
    login_port: u16,
    tls_port: u16,
    _process: Process,
    _ports: Ports,
}

impl SecuredKafka {
    pub(super) fn start(
        places: &RunnerPaths,
        dir: &Path,
        certificates: &Certificates,
    ) -> Result<Self, String> {
        let mut ports = Ports::default();
        let [plain_port, login_port, tls_port, controller] = [(); 4].map(|()| ports.add());
        let mut properties = format!(
            "listeners=PLAINTEXT://127.0.0.1:{plain_port},SASL_SSL://127.0.0.1:{login_port},\
             SSL://127.0.0.1:{tls_port},CONTROLLER://127.0.0.1:{controller}\n\
             advertised.listeners=PLAINTEXT://127.0.0.1:{plain_port},\
             SASL_SSL://localhost:{login_port},SSL://localhost:{tls_port}\n\
             controller.quorum.voters=1@127.0.0.1:{controller}\n\
             listener.security.protocol.map={LISTENER_PROTOCOLS}\n\
             ssl.client.auth=required\n\
             log.dirs={}\n",
            dir.join("data").display(),
        );
        let login = login_settings(Protocol::SaslSsl, None);
        for (key, value) in login.into_iter().chain(tls_settings(certificates)) {
            properties.push_str(&format!("{key}={value}\n"));
        }
        for (key, value) in KAFKA_SETTINGS {
            properties.push_str(&format!("{key}={value}\n"));
        }
        let config = dir.join("server.properties");
        std::fs::write(&config, properties).map_err(|error| error.to_string())?;
        let log = dir.join("broker.log");
        let with_log = |message: String| format!("{message}\n{}", crate::client::tail(&log));
        // The first user has to be created before the broker starts.
        let user = |hash| format!("SCRAM-SHA-{hash}=[name={USER},password=\"{PASSWORD}\"]");
        let users = ["--add-scram", &user(256), "--add-scram", &user(512)];
        let mut start = formatted_kafka(places, &config, &users, &log).map_err(with_log)?;
        let mut process = Process::start(&mut start, &log, Output::Log)
            .map_err(|error| format!("the broker does not start error={error}"))?;
        await_answers(plain_port, &mut process).map_err(with_log)?;
        Ok(Self {
            login_port,
            tls_port,
            _process: process,
            _ports: ports,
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
