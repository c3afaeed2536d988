//! Resolves the security settings of listeners.
//!
//! Each setting is searched with the prefix of listener and mechanism if it has one, then with the
//! prefix of the listener, and then without any, as in Kafka's `valuesWithPrefixOverride` and
//! `ConfigurationUtils`. They are resolved only for listeners that need them: files written for Kafka
//! often contain keystores that no listener uses. [`crate::scope`] refuses names that are never searched.

use std::path::{Path, PathBuf};
use std::time::Duration;

use klamm_identity::jaas::{self, ServerModules};
use klamm_identity::mapping::MappingRules;
use klamm_identity::oauth::{ExpectedClaim, TokenRules};
use klamm_identity::sasl::Mechanism;
use klamm_identity::secret::Secret;
use klamm_identity::stores::{Contradiction, KEY_FILE, KEYSTORE, KeySource, TrustSource};
use klamm_identity::tls::{ClientAuth, ClientTls};
use klamm_metadata::acl::AuthorizerSettings;
use klamm_metadata::controller::TokenLifetimes;
use klamm_metadata::setting::Value;

use super::{Resolver, clamp, name_of_listener};
use crate::SettingsConflict;
use crate::listeners::Protocol;
use crate::security::{
    AuthorizerConfig, IdentityProvider, SaslConfig, SecurityConfig, TlsConfig, TokenConfig,
};
use crate::source::read_text;
use crate::typed::Listener;

/// The package of Kafka's own classes, which do what Klamm does.
const OWN_PACKAGE: &str = "org.apache.kafka.common.security.";
const HANDLER: &str = "sasl.server.callback.handler.class";
/// Java's names for the usual verification of certificates.
const TRUST_ALGORITHMS: [&str; 5] = ["PKIX", "SunPKIX", "X509", "X.509", "SunX509"];

/// Finds the settings of one listener, or of one of its mechanisms.
#[derive(Clone, Copy)]
struct ListenerLookup<'a> {
    resolver: &'a Resolver<'a>,
    listener: &'a str,
    mechanism: Option<Mechanism>,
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
    pub(super) fn authorizer(&self) -> Result<Option<AuthorizerConfig>, SettingsConflict> {
        let class = self.text("authorizer.class.name");
        if class.is_empty() {
            return Ok(None);
        }
        if !AUTHORIZERS.contains(&class.as_str()) {
            return Err(SettingsConflict::Authorizer(class));
        }
        let allows_without_acls = self.flag("allow.everyone.if.no.acl.found");
        let settings = AuthorizerSettings::new(&self.text("super.users"), allows_without_acls);
        Ok(Some(AuthorizerConfig {
            settings: settings.map_err(|error| SettingsConflict::SuperUsers(error.to_string()))?,
            enforces: self.text("klamm.authorizer.mode") == "enforce",
        }))
    }

    /// The TLS settings of an HTTP port. It has TLS if one of them is set with its prefix: the
    /// keystore for clients must not change how metrics are scraped.
    pub(super) fn http_tls(
        &self,
        name: &str,
        of_clients: &[Listener],
    ) -> Result<Option<TlsConfig>, SettingsConflict> {
        let settings = ListenerLookup {
            resolver: self,
            listener: name,
            mechanism: None,
        };
        let prefix = name_of_listener(name, "ssl.");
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
        settings.check_classes(Protocol::Ssl)?;
        // As on a SASL_SSL listener, clients without a certificate can log in.
        settings.tls(Protocol::SaslSsl).map(Some)
    }

    /// The security settings of a listener with this protocol.
    pub(super) fn security(
        &self,
        listener: &str,
        protocol: Protocol,
    ) -> Result<SecurityConfig, SettingsConflict> {
        let settings = ListenerLookup {
            resolver: self,
            listener,
            mechanism: None,
        };
        settings.check_classes(protocol)?;
        Ok(SecurityConfig {
            tls: protocol
                .has_tls()
                .then(|| settings.tls(protocol))
                .transpose()?,
            sasl: protocol.has_sasl().then(|| settings.sasl()).transpose()?,
        })
    }
}

impl ListenerLookup<'_> {
    fn invalid(&self, setting: &str, reason: impl ToString) -> SettingsConflict {
        SettingsConflict::Security {
            listener: self.listener.to_uppercase(),
            setting: setting.to_owned(),
            reason: reason.to_string(),
        }
    }

    fn contradiction(&self, error: Contradiction) -> SettingsConflict {
        self.invalid(error.setting, error.reason)
    }

    fn with(self, mechanism: Mechanism) -> Self {
        Self {
            mechanism: Some(mechanism),
            ..self
        }
    }

    /// The value with the listener's prefix.
    fn own(&self, name: &str) -> Option<String> {
        let mut texts = self.resolver.texts_of_listener(self.listener, name);
        texts.next().cloned()
    }

    /// The value with the prefix of listener and mechanism.
    fn of_mechanism(&self, name: &str) -> Option<String> {
        self.own(&format!("{}.{name}", self.mechanism?.name().to_lowercase()))
    }

    /// The value with the longest prefix; `None` if it is not set or empty.
    fn text(&self, name: &str) -> Option<String> {
        let common = || self.resolver.optional(name).map(|value| value.to_string());
        let text = self
            .of_mechanism(name)
            .or_else(|| self.own(name))
            .or_else(common)?;
        Some(text.trim().to_owned()).filter(|text| !text.is_empty())
    }

    /// The value of a setting that has a number as its default.
    fn size(&self, name: &str) -> Result<usize, SettingsConflict> {
        match self
            .resolver
            .row(name)
            .parse(&self.text(name).unwrap_or_default())
        {
            Ok(Value::Number(number)) => Ok(clamp(number)),
            _ => Err(self.invalid(name, "the value must be a number")),
        }
    }

    fn millis(&self, name: &str) -> Result<Duration, SettingsConflict> {
        Ok(Duration::from_millis(self.size(name)? as u64))
    }

    fn list(&self, name: &str) -> Vec<String> {
        let text = self.text(name).unwrap_or_default();
        let parts = text.split(',').map(|part| part.trim().to_owned());
        parts.filter(|part| !part.is_empty()).collect()
    }

    fn secret(&self, name: &str) -> Option<Secret> {
        self.text(name).map(Secret::new)
    }

    /// Refuses Java classes: starting without them could let in clients that they would refuse. `own`
    /// are those of Kafka, without its package.
    fn check_class(&self, setting: &str, own: &[&str]) -> Result<(), SettingsConflict> {
        let is_own = |class: &str| {
            class
                .strip_prefix(OWN_PACKAGE)
                .is_some_and(|name| own.contains(&name))
        };
        match self.text(setting).filter(|class| !is_own(class)) {
            None => Ok(()),
            Some(class) => Err(self.invalid(
                setting,
                format!("Klamm cannot load Java classes, remove the setting if you do not need it class={class}"),
            )),
        }
    }

    /// Checks the classes that are not for one mechanism.
    fn check_classes(&self, protocol: Protocol) -> Result<(), SettingsConflict> {
        // Kafka asks this class even for the clients of a PLAINTEXT listener.
        self.check_class(
            "principal.builder.class",
            &["authenticator.DefaultKafkaPrincipalBuilder"],
        )?;
        if protocol.has_tls() {
            self.check_class("ssl.engine.factory.class", &["ssl.DefaultSslEngineFactory"])?;
        }
        if protocol != Protocol::Plaintext {
            self.check_class("security.providers", &[])?;
        }
        Ok(())
    }

    /// Checks the classes of one mechanism.
    fn check_login_classes(self, mechanism: Mechanism) -> Result<(), SettingsConflict> {
        let settings = self.with(mechanism);
        let handlers: &[&str] = match mechanism {
            Mechanism::Plain => &["plain.internals.PlainServerCallbackHandler"],
            Mechanism::OAuthBearer => {
                let validators = [
                    "oauthbearer.DefaultJwtValidator",
                    "oauthbearer.BrokerJwtValidator",
                ];
                settings.check_class("sasl.oauthbearer.jwt.validator.class", &validators)?;
                &[
                    "oauthbearer.OAuthBearerValidatorCallbackHandler",
                    "oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
                ]
            }
            _ => &["scram.internals.ScramServerCallbackHandler"],
        };
        settings.check_class(HANDLER, handlers)
    }

    fn tls(&self, protocol: Protocol) -> Result<TlsConfig, SettingsConflict> {
        const RULES: &str = "ssl.principal.mapping.rules";
        let mapping_rules = self.text(RULES).unwrap_or_default();
        MappingRules::parse(&mapping_rules).map_err(|error| self.invalid(RULES, error))?;
        // Kafka ignores the common setting for SASL_SSL, whose clients have a login anyway.
        let client_auth = match protocol.has_sasl() {
            true => self.own("ssl.client.auth"),
            false => self.text("ssl.client.auth"),
        };
        let client_auth = client_auth.unwrap_or_default();
        let client_auth = match client_auth.trim().to_lowercase().as_str() {
            "required" => ClientAuth::Required,
            "requested" => ClientAuth::Requested,
            _ => ClientAuth::None,
        };
        if client_auth != ClientAuth::None {
            self.check_trust_algorithm()?;
        }
        let get = |name: &str| self.text(name);
        let keystore = KeySource::from_settings(&get).map_err(|error| self.contradiction(error))?;
        let no_key =
            "the listener needs a private key and a certificate: name a PKCS#12, JKS or PEM file";
        let mut keystore = keystore.ok_or_else(|| self.invalid(KEYSTORE, no_key))?;
        if let Some(key) = self.text(KEY_FILE) {
            let pair = keystore.with_key_file(key.into());
            keystore = pair.map_err(|error| self.contradiction(error))?;
        }
        Ok(TlsConfig {
            keystore,
            key_password: self.secret("ssl.key.password"),
            truststore: TrustSource::from_settings(&get)
                .map_err(|error| self.contradiction(error))?,
            client_auth,
            mapping_rules,
            protocols: self.list("ssl.enabled.protocols"),
            cipher_suites: self.list("ssl.cipher.suites"),
            revocations: self.text("klamm.ssl.crl.location").map(PathBuf::from),
            allows_v1_certificates: self
                .text("klamm.tls.v1.certificates")
                .is_none_or(|text| !text.eq_ignore_ascii_case("false")),
        })
    }

    /// Another algorithm comes from a plug-in, such as that for SPIFFE, and may refuse more clients.
    fn check_trust_algorithm(&self) -> Result<(), SettingsConflict> {
        const SETTING: &str = "ssl.trustmanager.algorithm";
        let is_usual = |name: &String| {
            TRUST_ALGORITHMS
                .iter()
                .any(|usual| usual.eq_ignore_ascii_case(name))
        };
        match self.text(SETTING).filter(|name| !is_usual(name)) {
            None => Ok(()),
            Some(name) => Err(self.invalid(
                SETTING,
                format!("Klamm verifies certificates only by PKIX, remove the setting if that is enough algorithm={name}"),
            )),
        }
    }

    fn sasl(&self) -> Result<SaslConfig, SettingsConflict> {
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
        let mut sasl = SaslConfig {
            mechanisms: mechanisms.clone(),
            plain_users: Default::default(),
            identity_provider: None,
            reauthentication: Vec::new(),
            request_max_bytes: self.size("sasl.server.max.receive.size")?,
        };
        for mechanism in mechanisms {
            self.check_login_classes(mechanism)?;
            let settings = self.with(mechanism);
            let modules = settings.login_modules()?;
            match mechanism {
                Mechanism::Plain => sasl.plain_users = modules.plain_users,
                Mechanism::OAuthBearer => {
                    sasl.identity_provider = Some(settings.identity_provider(&modules)?)
                }
                _ => {}
            }
            let lasts = settings.millis("connections.max.reauth.ms")?;
            sasl.reauthentication
                .extend((!lasts.is_zero()).then_some((mechanism, lasts)));
        }
        Ok(sasl)
    }

    fn identity_provider(
        &self,
        modules: &ServerModules,
    ) -> Result<IdentityProvider, SettingsConflict> {
        const URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
        let url = self.text(URL).unwrap_or_default();
        if !["https://", "http://", "file:"]
            .iter()
            .any(|scheme| url.starts_with(scheme))
        {
            let reason = "OAUTHBEARER needs the keys of the identity provider: an https:, http: or file: URL";
            return Err(self.invalid(URL, reason));
        }
        let options = &modules.bearer_options;
        // Without a handler, Kafka checks tokens by these options, such as a required scope.
        let unsecured = options
            .keys()
            .find(|name| name.starts_with("unsecuredValidator"));
        if let Some(option) = unsecured.filter(|_| self.text(HANDLER).is_none()) {
            let reason = format!(
                "unsigned tokens and their rules are not supported, remove the option option={option}"
            );
            return Err(self.invalid("oauthbearer.sasl.jaas.config", reason));
        }
        let tls = ClientTls::from_settings(&|name| options.get(name).cloned());
        let name = |setting| self.text(setting).unwrap_or_default();
        Ok(IdentityProvider {
            keys_url: url,
            refresh_interval: self.millis("sasl.oauthbearer.jwks.endpoint.refresh.ms")?,
            retry_pause: self.millis("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms")?,
            retry_time: self.millis("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms")?,
            tls: tls.map_err(|error| self.contradiction(error))?,
            rules: TokenRules {
                issuer: self.expected("issuer")?,
                audience: self.expected("audience")?,
                clock_skew: Duration::from_secs(
                    self.size("sasl.oauthbearer.clock.skew.seconds")? as u64
                ),
                subject_claim: name("sasl.oauthbearer.sub.claim.name"),
                scope_claim: name("sasl.oauthbearer.scope.claim.name"),
            },
        })
    }

    /// The allowed values of `iss` or `aud`. Earlier versions of Kafka accept files without them.
    fn expected(&self, what: &str) -> Result<ExpectedClaim, SettingsConflict> {
        let setting = format!("sasl.oauthbearer.expected.{what}");
        let waiver = format!("sasl.oauthbearer.allow.unverified.{what}");
        let allowed = self.list(&setting);
        if !allowed.is_empty() {
            return Ok(ExpectedClaim::OneOf(allowed));
        }
        if self
            .text(&waiver)
            .is_some_and(|text| text.eq_ignore_ascii_case("true"))
        {
            return Ok(ExpectedClaim::Anything);
        }
        let reason = format!("tokens of others would be accepted: set it, or {waiver}=true");
        Err(self.invalid(&setting, reason))
    }

    /// The JAAS configuration of the mechanism.
    fn login_modules(&self) -> Result<ServerModules, SettingsConflict> {
        const SETTING: &str = "sasl.jaas.config";
        match self
            .of_mechanism(SETTING)
            .filter(|text| !text.trim().is_empty())
        {
            Some(text) => jaas::parse_setting(&text).map_err(|error| {
                let mechanism = self
                    .mechanism
                    .map(|mechanism| mechanism.name().to_lowercase());
                self.invalid(
                    &format!("{}.{SETTING}", mechanism.unwrap_or_default()),
                    error,
                )
            }),
            None => self.login_modules_of_file(),
        }
    }

    /// The modules in the JAAS file. Kafka has no setting for it, but a flag of its Java process.
    fn login_modules_of_file(&self) -> Result<ServerModules, SettingsConflict> {
        const FILE: &str = "klamm.jaas.path";
        let Some(path) = self.text(FILE) else {
            return Ok(ServerModules::default());
        };
        let text = read_text(Path::new(&path));
        let text = text.map_err(|error| self.invalid(FILE, format!("{error} file={path}")))?;
        let modules = jaas::parse_file(&text, self.listener);
        let modules =
            modules.map_err(|error| self.invalid(FILE, format!("{error} file={path}")))?;
        modules.ok_or_else(|| {
            let reason = format!("the file has no section KafkaServer file={path}");
            self.invalid(FILE, reason)
        })
    }
}
