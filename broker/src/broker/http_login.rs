//! Logins on the HTTP ports.

use std::net::IpAddr;

use klamm_data_plane::counters::Refusal;
use klamm_gateway::Login;
use klamm_identity::http::HttpLogin;
use klamm_settings::ADMIN_LISTENER;

use super::Broker;

impl Broker {
    /// Logs in a client of the HTTP port with this name. A failure is reported in the same places as
    /// on other listeners, and after the same pause.
    pub(crate) async fn log_in(
        &self,
        port: &'static str,
        login: &HttpLogin,
        client: IpAddr,
    ) -> Option<Login> {
        let result = self.accounts.http_session(login).await;
        let (counters, audit_log) = (self.shard.counters(), &self.audit_log);
        counters.logins.ended(port, login.mechanism, result.is_ok());
        if let Err(reason) = &result {
            counters.refused(Refusal::Login);
            audit_log.add_refused_login(client, audit_log.http_port(port), reason);
            if let Some(times) = self.refused_logins.count(self.shard.clock.now()) {
                let place = match port {
                    ADMIN_LISTENER => "the admin port",
                    _ => "the console",
                };
                tracing::warn!(%client, reason, times, "login at {place} refused");
            }
            let pause = self.shard.config().network.failed_authentication_delay;
            tokio::time::sleep(pause).await;
        }
        result.ok()
    }
}
