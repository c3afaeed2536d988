//! Replaces references such as `${file:/run/secrets/kafka:password}` by their values, as Kafka does
//! with `config.providers` (KIP-297).
//!
//! References are resolved once, at start. The values are final, so a password may contain `${...}`.
//! Kafka keeps a reference that it cannot resolve as the value, with which anybody could log in. Here
//! it is an error. Errors never show values.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use crate::mapping::matches_whole;
use crate::stores::ReadFile;

/// Names and values of settings.
type Configs = BTreeMap<String, String>;

/// Why a reference, or a provider, cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProviderError {
    /// A setting of a provider is wrong.
    #[error("{reason} setting={setting}")]
    Setting {
        /// The setting.
        setting: String,
        /// The reason, and what to do.
        reason: String,
    },
    /// No provider has this name. The name is not shown: it may be a part of a password.
    #[error(
        "the value contains ${{NAME:...}} with a name that config.providers does not list, add the \
         provider, or move the value to a file if it is meant literally setting={0}"
    )]
    UnknownName(String),
    /// The provider does not have the value.
    #[error("{reason} setting={setting} {place}")]
    NoValue {
        /// The setting that contains the reference.
        setting: String,
        /// The file and the key, or the environment variable.
        place: String,
        /// The reason, and what to do.
        reason: String,
    },
}

const PROVIDERS: &str = "config.providers";
const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

/// Kafka's providers.
enum Provider {
    /// `FileConfigProvider`: values in properties files.
    File(AllowedPaths),
    /// `DirectoryConfigProvider`: files that contain only a value.
    Directory(AllowedPaths),
    /// `EnvVarConfigProvider`, with the variables that it may read.
    Environment(BTreeMap<String, String>),
}

/// Returns the settings with the values of all references.
pub fn resolve(
    configs: &Configs,
    environment: &[(String, String)],
    read: ReadFile,
) -> Result<Configs, ProviderError> {
    let names = configs.get(PROVIDERS).map_or("", String::as_str);
    let names = names.split(',').map(str::trim);
    let names: Vec<_> = names.filter(|name| !name.is_empty()).collect();
    let mut providers = BTreeMap::new();
    for name in &names {
        let settings = ProviderSettings { name, configs };
        providers.insert(*name, settings.provider(environment)?);
    }
    let mut resolved = Configs::new();
    for (setting, value) in configs {
        let value = match setting.strip_prefix(PROVIDERS) {
            None if providers.is_empty() => value.clone(),
            None => resolve_value(setting, value, &providers, read)?,
            Some(provider_setting) => {
                let name = provider_setting.split('.').nth(1);
                if name.is_some_and(|name| !names.contains(&name)) {
                    return Err(ProviderError::Setting {
                        setting: setting.clone(),
                        reason: "config.providers does not list this provider, add it".to_owned(),
                    });
                }
                value.clone()
            }
        };
        resolved.insert(setting.clone(), value);
    }
    Ok(resolved)
}

/// Replaces all `${provider:path:key}` and `${provider:key}` in a value.
fn resolve_value(
    setting: &str,
    value: &str,
    providers: &BTreeMap<&str, Provider>,
    read: ReadFile,
) -> Result<String, ProviderError> {
    let mut resolved = String::new();
    let mut rest = value;
    while let Some((before, after)) = rest.split_once("${") {
        resolved.push_str(before);
        let reference = after.split_once('}');
        let parts = reference.and_then(|(inside, after)| Some((inside.split_once(':')?, after)));
        let Some(((name, place), after)) = parts else {
            resolved.push_str("${");
            rest = after;
            continue;
        };
        let provider = providers.get(name);
        let provider = provider.ok_or_else(|| ProviderError::UnknownName(setting.to_owned()))?;
        let (path, key) = place.split_once(':').unwrap_or(("", place));
        let found = provider.get(path, key, read);
        resolved.push_str(&found.map_err(|reason| ProviderError::NoValue {
            setting: setting.to_owned(),
            place: match path {
                "" => format!("key={key}"),
                _ => format!("file={path} key={key}"),
            },
            reason,
        })?);
        rest = after;
    }
    Ok(resolved + rest)
}

impl Provider {
    /// Returns a value, or the reason why there is none.
    fn get(&self, path: &str, key: &str, read: ReadFile) -> Result<String, String> {
        const NO_PATH: &str = "the reference needs a path, write it as ${provider:path:key}";
        let read_text = |path: &Path| read(path).map(|bytes| klamm_properties::decode(&bytes));
        match self {
            Self::File(_) | Self::Directory(_) if path.is_empty() => Err(NO_PATH.to_owned()),
            Self::File(allowed) => {
                let text = read_text(&allowed.check(path)?);
                let text = text.map_err(|error| format!("cannot read the file: {error}"))?;
                let pairs = klamm_properties::parse(&text).map_err(|error| error.to_string())?;
                let mut pairs = pairs.into_iter().rev();
                let found = pairs.find(|(name, ..)| name == key);
                let found = found.map(|(_, value, _)| value);
                found.ok_or_else(|| "the file does not contain the key".to_owned())
            }
            Self::Directory(allowed) => {
                let directory = allowed.check(path)?;
                if key.contains('/') {
                    return Err("the key must be the name of a file in the directory".to_owned());
                }
                let text = read_text(&directory.join(key));
                text.map_err(|error| format!("cannot read the file in this directory: {error}"))
            }
            Self::Environment(_) if !path.is_empty() => {
                Err("environment variables have no path, write ${provider:VARIABLE}".to_owned())
            }
            Self::Environment(variables) => variables.get(key).cloned().ok_or_else(|| {
                "the environment variable is not set, or allowlist.pattern does not match it"
                    .to_owned()
            }),
        }
    }
}

/// The settings of one provider.
struct ProviderSettings<'a> {
    name: &'a str,
    configs: &'a Configs,
}

impl ProviderSettings<'_> {
    fn provider(&self, environment: &[(String, String)]) -> Result<Provider, ProviderError> {
        let class = self.get("class").unwrap_or_default();
        match class.strip_prefix(PACKAGE) {
            Some("FileConfigProvider") => Ok(Provider::File(self.allowed_paths()?)),
            Some("DirectoryConfigProvider") => Ok(Provider::Directory(self.allowed_paths()?)),
            Some("EnvVarConfigProvider") => {
                Ok(Provider::Environment(self.allowed_variables(environment)?))
            }
            _ => Err(self.error(
                "class",
                format!(
                    "Klamm cannot load Java classes, use {PACKAGE}FileConfigProvider, \
                     DirectoryConfigProvider or EnvVarConfigProvider class={class}"
                ),
            )),
        }
    }

    fn allowed_paths(&self) -> Result<AllowedPaths, ProviderError> {
        const NAME: &str = "param.allowed.paths";
        self.check_names(NAME)?;
        AllowedPaths::parse(self.get(NAME)).map_err(|reason| self.error(NAME, reason))
    }

    fn allowed_variables(
        &self,
        environment: &[(String, String)],
    ) -> Result<BTreeMap<String, String>, ProviderError> {
        const NAME: &str = "param.allowlist.pattern";
        self.check_names(NAME)?;
        let pattern = self.get(NAME).unwrap_or(".*");
        let mut allowed = BTreeMap::new();
        for (variable, value) in environment {
            let matches = matches_whole(pattern, variable);
            if matches.map_err(|reason| self.error(NAME, reason))? {
                allowed.insert(variable.clone(), value.clone());
            }
        }
        Ok(allowed)
    }

    /// Refuses other names than `class` and this one. A misspelt parameter would not limit anything.
    fn check_names(&self, parameter: &str) -> Result<(), ProviderError> {
        let prefix = self.setting("");
        let mut names = self
            .configs
            .keys()
            .filter_map(|key| key.strip_prefix(&prefix));
        match names.find(|name| *name != "class" && *name != parameter) {
            None => Ok(()),
            Some(unknown) => {
                let reason = format!("the provider has only the parameter {parameter}");
                Err(self.error(unknown, reason))
            }
        }
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.configs
            .get(&self.setting(name))
            .map(|value| value.trim())
    }

    fn setting(&self, name: &str) -> String {
        format!("{PROVIDERS}.{}.{name}", self.name)
    }

    fn error(&self, name: &str, reason: String) -> ProviderError {
        let setting = self.setting(name);
        ProviderError::Setting { setting, reason }
    }
}

/// `allowed.paths`: files and directories with everything below them. Everything if it is `None`.
struct AllowedPaths(Option<Vec<PathBuf>>);

impl AllowedPaths {
    fn parse(text: Option<&str>) -> Result<Self, String> {
        let Some(text) = text.filter(|text| !text.is_empty()) else {
            return Ok(Self(None));
        };
        let paths = text.split(',').map(|path| {
            let path = normalized(path.trim());
            match path.is_absolute() {
                true => Ok(path),
                false => Err(format!("the path must be absolute path={}", path.display())),
            }
        });
        Ok(Self(Some(paths.collect::<Result<_, _>>()?)))
    }

    fn check(&self, path: &str) -> Result<PathBuf, String> {
        let Some(allowed) = &self.0 else {
            return Ok(path.into());
        };
        let path = normalized(path);
        match allowed.iter().any(|allowed| path.starts_with(allowed)) {
            true => Ok(path),
            false => Err("allowed.paths of the provider does not include the path".to_owned()),
        }
    }
}

/// The path without `.` and `..`, as by Java's `Path.normalize`.
fn normalized(path: &str) -> PathBuf {
    let mut normalized = PathBuf::new();
    for component in Path::new(path).components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir if normalized.file_name().is_some() => {
                normalized.pop();
            }
            // There is nothing above the root.
            Component::ParentDir if normalized.has_root() => {}
            other => normalized.push(other),
        }
    }
    normalized
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allowed_paths_include_everything_below_them() {
        let check = |allowed: &str, path: &str, expected: bool| {
            let paths = AllowedPaths::parse(Some(allowed)).expect("valid");
            assert_eq!(paths.check(path).is_ok(), expected, "{allowed} {path}");
        };
        check("/a/b", "/a/b", true);
        check("/a/b/", "/a/./b/c/d", true);
        check("/x,/a/b", "/a/c/../b/c", true);
        check("/a/b", "/a/bc", false);
        check("/a/b", "/a/b/../c", false);
        check("/a", "/../../a/b", true);
        check("/a", "a", false);
        check("", "anything", true);
    }
}
