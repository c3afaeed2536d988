//! Logins on the ports that are not for Kafka clients.

use std::net::IpAddr;

use klamm_data_plane::counters::Refusal;
use klamm_http::login::Login;
use klamm_identity::http::HttpLogin;
use klamm_settings::{ADMIN_LISTENER, HTTP_LISTENER, REGISTRY_LISTENER};

use super::Broker;

impl Broker {
    /// Logs in a client of the port with this name.
    pub(crate) async fn log_in(
        &self,
        port: &'static str,
        login: &HttpLogin,
        client: IpAddr,
    ) -> Option<Login> {
        let result = self.accounts.http_session(login).await;
        self.shard
            .counters()
            .logins
            .ended(port, login.mechanism, result.is_ok());
        if let Err(reason) = &result {
            self.refuse_login(port, client, reason).await;
        }
        result.ok()
    }

    /// Reports a failed login in the same places as on other listeners, and takes the same pause.
    pub(crate) async fn refuse_login(&self, port: &'static str, client: IpAddr, reason: &str) {
        self.shard.counters().refused(Refusal::Login);
        self.audit_log
            .add_refused_login(client, self.audit_log.own_port(port), reason);
        if let Some(times) = self.refused_logins.count(self.shard.clock.now()) {
            let place = match port {
                ADMIN_LISTENER => "the admin port",
                HTTP_LISTENER => "the console",
                REGISTRY_LISTENER => "the schema registry",
                _ => "a port for devices",
            };
            tracing::warn!(%client, reason, times, "login at {place} refused");
        }
        tokio::time::sleep(self.shard.config().network.failed_authentication_delay).await;
    }
}
