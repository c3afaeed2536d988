//! Resolves the ports for devices, and the destinations of push delivery.

use klamm_model::TopicName;
use klamm_mqtt::{RuleError, Rules};
use klamm_push::{AllowList, Destination};

use super::Resolver;
use crate::listeners::host_and_port;
use crate::{
    DeviceListeners, INGEST_LISTENER, IngestConfig, Listener, MQTT_LISTENER, PushConfig,
    SettingsConflict,
};

impl Resolver<'_> {
    pub(super) fn ingest(&self, of_clients: &[Listener]) -> Result<IngestConfig, SettingsConflict> {
        let rules = self.list("klamm.mqtt.rules").into_iter().map(|rule| {
            let parsed = rule.parse();
            parsed.map_err(|error: RuleError| SettingsConflict::MqttRule {
                reason: error.to_string(),
                rule,
            })
        });
        Ok(IngestConfig {
            http: self.device_listeners("klamm.ingest.listeners", INGEST_LISTENER, of_clients)?,
            mqtt: self.device_listeners("klamm.mqtt.listeners", MQTT_LISTENER, of_clients)?,
            rules: Rules(rules.collect::<Result<_, _>>()?),
            refused_topic: self.refused_topic()?,
            packet_bytes_max: self.size("klamm.mqtt.packet.max.bytes"),
            allows_plaintext_passwords: self.flag("klamm.ingest.plaintext.passwords"),
            connections_max: self.size("klamm.ingest.connections.max"),
            buffer_bytes: self
                .buffer_size("klamm.ingest.buffer.bytes", self.memory().device_bytes()),
            spool_bytes: self.size("klamm.ingest.spool.bytes"),
            linger: self.millis("klamm.ingest.linger.ms"),
            timeout: self.millis("klamm.ingest.timeout.ms"),
        })
    }

    fn refused_topic(&self) -> Result<Option<TopicName>, SettingsConflict> {
        let name = self.text("klamm.mqtt.refused.topic");
        match TopicName::new(&name) {
            _ if name.is_empty() => Ok(None),
            Ok(topic) if !topic.is_internal() => Ok(Some(topic)),
            _ => Err(SettingsConflict::RefusedTopic(name)),
        }
    }

    pub(super) fn push(&self) -> Result<PushConfig, SettingsConflict> {
        let allow_entries = self.list("klamm.push.allow");
        let endpoint = self.text("klamm.push.lambda.endpoint");
        if !endpoint.is_empty() && !matches!(endpoint.parse(), Ok(Destination::Http { .. })) {
            return Err(SettingsConflict::LambdaEndpoint(endpoint));
        }
        Ok(PushConfig {
            allow: AllowList::parse(&allow_entries).map_err(SettingsConflict::PushAllow)?,
            allow_entries,
            lambda_endpoint: Some(endpoint).filter(|url| !url.is_empty()),
        })
    }

    fn device_listeners(
        &self,
        setting: &'static str,
        name: &'static str,
        of_clients: &[Listener],
    ) -> Result<DeviceListeners, SettingsConflict> {
        let address = |text: String| match host_and_port(&text) {
            Some((host, port)) => Ok((host.to_owned(), port)),
            None => Err(SettingsConflict::DeviceListener { setting, text }),
        };
        let addresses: Vec<_> = self
            .list(setting)
            .into_iter()
            .map(address)
            .collect::<Result<_, _>>()?;
        if addresses.is_empty() {
            return Ok(DeviceListeners {
                addresses,
                tls: None,
            });
        }
        // Its keystore would seem to be for this port, which would have none.
        if of_clients.iter().any(|listener| listener.name == name) {
            return Err(SettingsConflict::DeviceListenerName { setting, name });
        }
        Ok(DeviceListeners {
            addresses,
            tls: self.http_tls(name, of_clients)?,
        })
    }
}
