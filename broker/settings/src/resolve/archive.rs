//! Resolves the settings of the archive.

use std::path::PathBuf;

use klamm_identity::tls::ClientTls;
use klamm_tiering::{
    CatalogSettings, RestLogin, RestSettings, S3Checksum, S3Encryption, S3Keys, S3Settings,
};

use super::super::SettingsConflict;
use super::super::typed::{ArchiveConfig, ArchivePlace, DiskLimits, LostClusterPolicy};
use super::Resolver;
use crate::registry::{RegistryConfig, RegistryServer};

/// Directory of the default archive, in the first log directory.
const OWN_DIRECTORY: &str = "archive";

impl Resolver<'_> {
    pub(super) fn archive(&self) -> Result<ArchiveConfig, SettingsConflict> {
        let rate = |name| {
            let rate = self.number(name);
            u64::try_from(rate).ok().filter(|_| rate < i64::MAX)
        };
        let percent = |name| u32::try_from(self.int(name)).unwrap_or(100);
        Ok(ArchiveConfig {
            place: self.archive_place()?,
            interval: self.millis("klamm.archive.interval.ms"),
            delete_delay: self.millis("klamm.archive.delete.delay.ms"),
            deleted_retention: self.millis("klamm.archive.deleted.retention.ms"),
            cache_bytes: u64::try_from(self.number("klamm.archive.cache.bytes")).ok(),
            copied_bytes_per_second: rate("remote.log.manager.copy.max.bytes.per.second"),
            read_bytes_per_second: rate("remote.log.manager.fetch.max.bytes.per.second"),
            disk: DiskLimits {
                tight: percent("klamm.archive.disk.tight.percent"),
                slow: percent("klamm.archive.disk.slow.percent"),
                full: percent("klamm.archive.disk.full.percent"),
            },
            fetch_wait: self.millis("remote.fetch.max.wait.ms"),
            lookup_limit: self.millis("remote.list.offsets.request.timeout.ms"),
            registry: self.registry()?,
            has_glue_schemas: self.flag("klamm.schema.glue.enable"),
            catalogs: self.catalogs()?,
            catalog_tls: ClientTls::from_settings(&|name| self.catalog_setting(name)).map_err(
                |error| {
                    let setting = error.setting;
                    let reason = error.reason;
                    SettingsConflict::Catalog { setting, reason }
                },
            )?,
            lost_cluster: match self.text("klamm.archive.lost.cluster").as_str() {
                "leave" => LostClusterPolicy::Leave,
                "drill" => LostClusterPolicy::Drill,
                _ => LostClusterPolicy::Wait,
            },
        })
    }

    fn registry(&self) -> Result<Option<RegistryConfig>, SettingsConflict> {
        let get = |name: &str| {
            let row = self
                .layers
                .table
                .get(&format!("klamm.schema.registry.{name}"))?;
            self.layers.broker_value(row).map(|value| value.to_string())
        };
        let Some(urls) = get("url").filter(|urls| !urls.is_empty()) else {
            return Ok(None);
        };
        let user_info = get("basic.auth.user.info");
        let servers = urls
            .split(',')
            .map(|url| RegistryServer::parse(url, user_info.as_deref()));
        let servers = servers.collect::<Option<_>>().ok_or(SettingsConflict::Registry {
            setting: "url",
            reason: "expected URLs such as https://registry:8081, separated by commas; write a comma in a password as %2C",
        })?;
        let tls = ClientTls::from_settings(&get).map_err(|error| SettingsConflict::Registry {
            setting: error.setting,
            reason: error.reason,
        })?;
        Ok(Some(RegistryConfig { servers, tls }))
    }

    /// `None` if the setting is empty.
    fn catalog_setting(&self, name: &str) -> Option<String> {
        let row = self.layers.table.get(&format!("klamm.catalog.{name}"))?;
        let value = self.layers.broker_value(row).map(|value| value.to_string());
        value.filter(|value| !value.is_empty())
    }

    fn catalog_url(&self, setting: &'static str) -> Result<Option<String>, SettingsConflict> {
        let parse = |url: String| {
            let server =
                RegistryServer::parse(&url, None).filter(|server| server.user_info.is_none());
            server
                .map(|server| server.url)
                .ok_or(SettingsConflict::Catalog {
                    setting,
                    reason: "expected a URL such as https://catalog:8181, without a login",
                })
        };
        self.catalog_setting(setting).map(parse).transpose()
    }

    fn catalogs(&self) -> Result<CatalogSettings, SettingsConflict> {
        let rest = self.catalog_url("rest.uri")?.map(|uri| {
            let uri = uri.trim_end_matches("/v1").to_owned();
            Ok::<_, SettingsConflict>(RestSettings {
                warehouse: self.catalog_setting("rest.warehouse"),
                login: self.rest_login(&uri)?,
                uri,
            })
        });
        Ok(CatalogSettings {
            region: self.catalog_setting("region"),
            glue_endpoint: self.catalog_url("glue.endpoint")?,
            rest: rest.transpose()?,
        })
    }

    fn rest_login(&self, uri: &str) -> Result<RestLogin, SettingsConflict> {
        let given = ["rest.token", "rest.credential", "rest.signing.name"];
        Ok(match given.map(|name| self.catalog_setting(name)) {
            [None, None, None] => RestLogin::None,
            [Some(token), None, None] => RestLogin::Token(token),
            [None, None, Some(name)] => RestLogin::SigV4(name),
            [None, Some(credential), None] => {
                let (client_id, secret) = credential.split_once(':').unwrap_or(("", &credential));
                let server = self.catalog_url("rest.oauth2.server.uri")?;
                RestLogin::OAuth {
                    server: server.unwrap_or_else(|| format!("{uri}/v1/oauth/tokens")),
                    client_id: client_id.to_owned(),
                    secret: secret.to_owned(),
                    scope: self.catalog_setting("rest.scope").unwrap_or_default(),
                }
            }
            _ => {
                return Err(SettingsConflict::Catalog {
                    setting: "rest.*",
                    reason: "set only one of token, credential and signing.name",
                });
            }
        })
    }

    fn archive_place(&self) -> Result<Option<ArchivePlace>, SettingsConflict> {
        let text = self.text("klamm.archive.url");
        if text == "none" {
            return Ok(None);
        }
        if text.is_empty() {
            // Only for a single broker: other brokers cannot read a local directory.
            let is_alone = self.list("klamm.seed.brokers").is_empty();
            let dir = self.log_dirs()?.swap_remove(0).join(OWN_DIRECTORY);
            return Ok(is_alone.then_some(ArchivePlace::Directory(dir)));
        }
        self.place("klamm.archive.url").map(Some)
    }

    /// The directory or bucket that a setting names.
    pub(super) fn place(&self, setting: &'static str) -> Result<ArchivePlace, SettingsConflict> {
        let text = self.text(setting);
        let impossible = |reason: String| SettingsConflict::Store {
            setting,
            text: text.clone(),
            reason,
        };
        if let Some(path) = text.strip_prefix("dir:").filter(|path| !path.is_empty()) {
            return Ok(ArchivePlace::Directory(PathBuf::from(path)));
        }
        let Some(bucket) = text.strip_prefix("s3://") else {
            return Err(impossible(
                "it must look like s3://bucket/prefix or dir:path".to_owned(),
            ));
        };
        let settings = self.bucket(bucket)?;
        settings
            .check()
            .map_err(|error| impossible(error.to_string()))?;
        Ok(ArchivePlace::Bucket(Box::new(settings)))
    }

    fn bucket(&self, path: &str) -> Result<S3Settings, SettingsConflict> {
        let given = |name| Some(self.text(name)).filter(|text| !text.is_empty());
        let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
        let secret = self.optional("klamm.archive.s3.secret.access.key");
        let secret = secret.map(|secret| secret.to_string());
        let keys = match (given("klamm.archive.s3.access.key.id"), secret) {
            (None, None) => None,
            (Some(access_key_id), Some(secret_access_key)) => Some(S3Keys {
                access_key_id,
                secret_access_key,
            }),
            _ => return Err(SettingsConflict::HalfOfS3Keys),
        };
        Ok(S3Settings {
            prefix: prefix.trim_end_matches('/').to_owned(),
            endpoint: given("klamm.archive.s3.endpoint"),
            region: given("klamm.archive.s3.region"),
            path_style: self.text("klamm.archive.s3.path.style").parse().ok(),
            checksum: match self.text("klamm.archive.s3.checksum").as_str() {
                "crc32c" => S3Checksum::Crc32c,
                "sha256" => S3Checksum::Sha256,
                "when-required" => S3Checksum::WhenRequired,
                _ => S3Checksum::Crc64Nvme,
            },
            encryption: match self.text("klamm.archive.s3.encryption").as_str() {
                "aes256" => S3Encryption::Aes256,
                "kms" => S3Encryption::Kms {
                    key_id: given("klamm.archive.s3.kms.key.id"),
                    bucket_key: self.flag("klamm.archive.s3.kms.bucket.key"),
                },
                _ => S3Encryption::OfTheBucket,
            },
            ca_bundle: given("klamm.archive.s3.ca.bundle").map(PathBuf::from),
            keys,
            parts_in_flight_max: self.memory().pieces_per_upload(),
            ..S3Settings::new(bucket)
        })
    }
}
