//! Resolves the security settings of listeners.
//!
//! Each setting is searched with the prefix of the listener first, and then without it, as in
//! Kafka's `valuesWithPrefixOverride`. They are resolved only for listeners that need them: files
//! written for Kafka often contain keystores that no listener uses.

use std::path::{Path, PathBuf};
use std::time::Duration;

use klamm_identity::jaas;
use klamm_identity::mapping::MappingRules;
use klamm_identity::oauth::{Expected, TokenRules};
use klamm_identity::plain::PlainUsers;
use klamm_identity::sasl::Mechanism;
use klamm_identity::secret::Secret;
use klamm_identity::tls::ClientAuth;
use klamm_metadata::acl::AuthorizerSettings;
use klamm_metadata::controller::TokenLifetimes;
use klamm_metadata::setting::Value;

use super::Resolver;
use crate::Impossible;
use crate::listeners::Protocol;
use crate::security::{
    AuthorizerConfig, IdentityProvider, KeySource, SaslConfig, SecurityConfig, TlsConfig,
    TokenConfig, TrustSource,
};
use crate::source::read_text;
use crate::typed::Listener;

/// Kafka's own classes, which do what Klamm does.
const OWN_CLASSES: [(&str, &[&str]); 4] = [
    (
        "principal.builder.class",
        &["org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"],
    ),
    (
        "ssl.engine.factory.class",
        &["org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"],
    ),
    ("sasl.server.callback.handler.class", &[]),
    (
        "oauthbearer.sasl.server.callback.handler.class",
        &[
            "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
            "org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
        ],
    ),
];

/// Finds the settings of one listener.
struct OfListener<'a> {
    resolver: &'a Resolver<'a>,
    /// In lower case.
    listener: String,
}

/// Kafka's authorizers, which all decide in the same way.
const AUTHORIZERS: [&str; 3] = [
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
    "kafka.security.auth.SimpleAclAuthorizer",
];

impl Resolver<'_> {
    /// The settings of delegation tokens; `None` if there are none.
    pub(super) fn tokens(&self) -> Option<TokenConfig> {
        let names = ["delegation.token.secret.key", "delegation.token.master.key"];
        let secret = names.iter().find_map(|name| self.optional(name))?;
        Some(TokenConfig {
            secret: Secret::new(secret.to_string()),
            lifetimes: TokenLifetimes {
                max_ms: self.number("delegation.token.max.lifetime.ms"),
                renewal_ms: self.number("delegation.token.expiry.time.ms"),
            },
            check_interval: self.millis("delegation.token.expiry.check.interval.ms"),
        })
    }

    /// The settings of the authorizer; `None` if there is none.
    pub(super) fn authorizer(&self) -> Result<Option<AuthorizerConfig>, Impossible> {
        let class = self.text("authorizer.class.name");
        if class.is_empty() {
            return Ok(None);
        }
        if !AUTHORIZERS.contains(&class.as_str()) {
            return Err(Impossible::Authorizer(class));
        }
        let allows_without_acls = self.flag("allow.everyone.if.no.acl.found");
        let settings = AuthorizerSettings::new(&self.text("super.users"), allows_without_acls);
        Ok(Some(AuthorizerConfig {
            settings: settings.map_err(|error| Impossible::SuperUsers(error.to_string()))?,
            enforces: self.text("klamm.authorizer.mode") == "enforce",
        }))
    }

    /// The TLS settings of an HTTP port. It has TLS if one of them is set with its prefix: the
    /// keystore for clients must not change how metrics are scraped.
    pub(super) fn http_tls(
        &self,
        name: &str,
        of_clients: &[Listener],
    ) -> Result<Option<TlsConfig>, Impossible> {
        let settings = OfListener {
            resolver: self,
            listener: name.to_lowercase(),
        };
        let prefix = format!("listener.name.{}.ssl.", settings.listener);
        let is_given = self
            .layers
            .fixed
            .keys()
            .any(|name| name.starts_with(&prefix));
        // A listener for clients may have had this name before.
        let is_taken = of_clients.iter().any(|other| other.name == name);
        if !is_given || is_taken {
            return Ok(None);
        }
        settings.check_classes()?;
        // As on a SASL_SSL listener, clients without a certificate can log in.
        settings.tls(Protocol::SaslSsl).map(Some)
    }

    /// The security settings of a listener with this protocol.
    pub(super) fn security(
        &self,
        listener: &str,
        protocol: Protocol,
    ) -> Result<SecurityConfig, Impossible> {
        let settings = OfListener {
            resolver: self,
            listener: listener.to_lowercase(),
        };
        if protocol == Protocol::Plaintext {
            return Ok(SecurityConfig::default());
        }
        settings.check_classes()?;
        Ok(SecurityConfig {
            tls: protocol
                .has_tls()
                .then(|| settings.tls(protocol))
                .transpose()?,
            sasl: protocol.has_sasl().then(|| settings.sasl()).transpose()?,
        })
    }
}

impl OfListener<'_> {
    fn invalid(&self, setting: &str, reason: impl ToString) -> Impossible {
        Impossible::Security {
            listener: self.listener.to_uppercase(),
            setting: setting.to_owned(),
            reason: reason.to_string(),
        }
    }

    /// The value with the listener's prefix.
    fn own(&self, name: &str) -> Option<String> {
        let mut texts = self.resolver.texts_of_listener(&self.listener, name);
        texts.next().cloned()
    }

    /// The value without a prefix. Settings of a mechanism have none.
    fn common(&self, name: &str) -> Option<String> {
        let row = self.resolver.layers.table.get(name)?;
        let value = self.resolver.layers.broker_value(row)?;
        (row.name == name).then(|| value.to_string())
    }

    /// The value for this listener, or the common one; `None` if it is not set or empty.
    fn text(&self, name: &str) -> Option<String> {
        let text = self.own(name).or_else(|| self.common(name))?;
        Some(text.trim().to_owned()).filter(|text| !text.is_empty())
    }

    fn list(&self, name: &str) -> Vec<String> {
        let text = self.text(name).unwrap_or_default();
        let parts = text.split(',').map(|part| part.trim().to_owned());
        parts.filter(|part| !part.is_empty()).collect()
    }

    fn secret(&self, name: &str) -> Option<Secret> {
        self.text(name).map(Secret::new)
    }

    /// Refuses Java classes: starting without them could let in clients that they would refuse.
    fn check_classes(&self) -> Result<(), Impossible> {
        for (setting, own) in OWN_CLASSES {
            let class = self.own(setting).or_else(|| self.common(setting));
            if let Some(class) = class.filter(|class| !own.contains(&class.as_str())) {
                let reason = format!(
                    "Klamm cannot load Java classes, remove the setting if you do not need it class={class}"
                );
                return Err(self.invalid(setting, reason));
            }
        }
        Ok(())
    }

    fn tls(&self, protocol: Protocol) -> Result<TlsConfig, Impossible> {
        const RULES: &str = "ssl.principal.mapping.rules";
        let mapping_rules = self.text(RULES).unwrap_or_default();
        MappingRules::parse(&mapping_rules).map_err(|error| self.invalid(RULES, error))?;
        // Kafka ignores the common setting for SASL_SSL, whose clients have a login anyway.
        let client_auth = match protocol.has_sasl() {
            true => self.own("ssl.client.auth"),
            false => self.text("ssl.client.auth"),
        };
        let client_auth = client_auth.unwrap_or_default();
        Ok(TlsConfig {
            keystore: self.keystore()?,
            key_password: self.secret("ssl.key.password"),
            truststore: self.truststore()?,
            client_auth: match client_auth.trim().to_lowercase().as_str() {
                "required" => ClientAuth::Required,
                "requested" => ClientAuth::Requested,
                _ => ClientAuth::None,
            },
            mapping_rules,
            protocols: self.list("ssl.enabled.protocols"),
            cipher_suites: self.list("ssl.cipher.suites"),
            revocations: self.text("klamm.ssl.crl.location").map(PathBuf::from),
            allows_v1_certificates: self
                .text("klamm.tls.v1.certificates")
                .is_none_or(|text| !text.eq_ignore_ascii_case("false")),
        })
    }

    fn keystore(&self) -> Result<KeySource, Impossible> {
        const FILE: &str = "ssl.keystore.location";
        const KEY: &str = "ssl.keystore.key";
        const CHAIN: &str = "ssl.keystore.certificate.chain";
        let (file, key, chain) = (self.text(FILE), self.text(KEY), self.text(CHAIN));
        match (file, key, chain) {
            (Some(path), None, None) => {
                let password = self.secret("ssl.keystore.password");
                Ok(KeySource::File(path.into(), password))
            }
            (None, Some(key), Some(chain)) => {
                Ok(KeySource::Inline(Secret::new(key), Secret::new(chain)))
            }
            (None, None, None) => Err(self.invalid(
                FILE,
                "the listener needs a private key and a certificate: name a PKCS#12, JKS or PEM file",
            )),
            (None, Some(_), None) => Err(self.invalid(CHAIN, "the key needs its certificate, set both")),
            (None, None, Some(_)) => Err(self.invalid(KEY, "the certificate needs its key, set both")),
            (Some(_), ..) => Err(self.invalid(FILE, "there is a key in the settings, too: keep one of both")),
        }
    }

    fn truststore(&self) -> Result<Option<TrustSource>, Impossible> {
        const FILE: &str = "ssl.truststore.location";
        match (self.text(FILE), self.text("ssl.truststore.certificates")) {
            (None, None) => Ok(None),
            (Some(path), None) => {
                let password = self.secret("ssl.truststore.password");
                Ok(Some(TrustSource::File(path.into(), password)))
            }
            (None, Some(text)) => Ok(Some(TrustSource::Inline(Secret::new(text)))),
            (Some(_), Some(_)) => Err(self.invalid(
                FILE,
                "there are trusted certificates in the settings, too: keep one of both",
            )),
        }
    }

    fn sasl(&self) -> Result<SaslConfig, Impossible> {
        const MECHANISMS: &str = "sasl.enabled.mechanisms";
        let mechanisms = self.list(MECHANISMS);
        let mechanisms: Result<Vec<_>, _> = mechanisms
            .iter()
            .map(|name| Mechanism::from_name(name))
            .collect();
        let mechanisms = mechanisms.map_err(|error| self.invalid(MECHANISMS, error))?;
        if mechanisms.is_empty() {
            return Err(self.invalid(MECHANISMS, "name at least one, such as SCRAM-SHA-512"));
        }
        let reauthentication = self.reauthentication(&mechanisms)?;
        let has_tokens = mechanisms.contains(&Mechanism::OAuthBearer);
        Ok(SaslConfig {
            identity_provider: has_tokens.then(|| self.identity_provider()).transpose()?,
            plain_users: self.plain_users()?,
            mechanisms,
            reauthentication,
        })
    }

    /// How long logins last, for the mechanisms with a limit. A mechanism can have one of its own.
    fn reauthentication(
        &self,
        mechanisms: &[Mechanism],
    ) -> Result<Vec<(Mechanism, Duration)>, Impossible> {
        const SETTING: &str = "connections.max.reauth.ms";
        let mut limits = Vec::new();
        for &mechanism in mechanisms {
            let own = format!("{}.{SETTING}", mechanism.name().to_lowercase());
            let text = self.own(&own).or_else(|| self.text(SETTING));
            let parsed = text.map(|text| self.resolver.row(SETTING).parse(&text));
            match parsed.transpose() {
                Ok(Some(Value::Number(millis))) if millis > 0 => {
                    limits.push((mechanism, Duration::from_millis(millis.unsigned_abs())));
                }
                Ok(_) => {}
                Err(error) => return Err(self.invalid(SETTING, error)),
            }
        }
        Ok(limits)
    }

    fn identity_provider(&self) -> Result<IdentityProvider, Impossible> {
        const URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
        let url = self.text(URL).unwrap_or_default();
        if !["https://", "file:"]
            .iter()
            .any(|scheme| url.starts_with(scheme))
        {
            let reason =
                "OAUTHBEARER needs the keys of the identity provider: an https: or file: URL";
            return Err(self.invalid(URL, reason));
        }
        let name = |setting| self.text(setting).unwrap_or_default();
        Ok(IdentityProvider {
            keys_url: url,
            refresh_interval: self
                .resolver
                .millis("sasl.oauthbearer.jwks.endpoint.refresh.ms"),
            rules: TokenRules {
                issuer: self.expected("issuer")?,
                audience: self.expected("audience")?,
                clock_skew: Duration::from_secs(
                    self.resolver.size("sasl.oauthbearer.clock.skew.seconds") as u64,
                ),
                subject_claim: name("sasl.oauthbearer.sub.claim.name"),
                scope_claim: name("sasl.oauthbearer.scope.claim.name"),
            },
        })
    }

    /// The allowed values of `iss` or `aud`. Earlier versions of Kafka accept files without them.
    fn expected(&self, what: &str) -> Result<Expected, Impossible> {
        let setting = format!("sasl.oauthbearer.expected.{what}");
        let waiver = format!("sasl.oauthbearer.allow.unverified.{what}");
        let allowed = self.list(&setting);
        if !allowed.is_empty() {
            return Ok(Expected::OneOf(allowed));
        }
        if self
            .text(&waiver)
            .is_some_and(|text| text.eq_ignore_ascii_case("true"))
        {
            return Ok(Expected::Anything);
        }
        let reason = format!("tokens of others would be accepted: set it, or {waiver}=true");
        Err(self.invalid(&setting, reason))
    }

    /// The users in the JAAS configuration for PLAIN.
    fn plain_users(&self) -> Result<PlainUsers, Impossible> {
        let setting = "plain.sasl.jaas.config";
        match self.own(setting) {
            Some(text) => jaas::parse_setting(&text).map_err(|error| self.invalid(setting, error)),
            None => self.plain_users_of_file(),
        }
    }

    /// The users in the JAAS file. Kafka has no setting for it, but a flag of its Java process.
    fn plain_users_of_file(&self) -> Result<PlainUsers, Impossible> {
        const FILE: &str = "klamm.jaas.path";
        let Some(path) = self.text(FILE) else {
            return Ok(PlainUsers::default());
        };
        let text = read_text(Path::new(&path));
        let text = text.map_err(|error| self.invalid(FILE, format!("{error} file={path}")))?;
        let users = jaas::parse_file(&text, &self.listener);
        let users = users.map_err(|error| self.invalid(FILE, format!("{error} file={path}")))?;
        users.ok_or_else(|| {
            let reason = format!("the file has no section KafkaServer file={path}");
            self.invalid(FILE, reason)
        })
    }
}
