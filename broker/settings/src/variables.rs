//! The setting that an environment variable stands for.
//!
//! As in Kafka's images, `_` is a `.`, `__` a `_`, and `___` a `-`. Earlier versions of Klamm had the
//! last two the other way round. Only names of listeners, SASL mechanisms and providers contain them, so
//! a name has the old meaning if only that one exists.
//!
//! For settings that begin with `klamm.`, the prefix alone is enough: `KLAMM_LOG_LEVEL` is
//! `klamm.log.level`, since there is no `log.level`.

use klamm_metadata::Configs;

use crate::BROKER_SETTINGS;
use crate::scope::MECHANISMS;
use crate::source::entries;

/// Bitnami's Kafka image puts this before the name of each setting.
pub(super) const BEFORE_SETTINGS_OF_BITNAMI: &str = "CFG_";

/// The setting for a variable without its prefix `KLAMM_`. `names` are those of the listeners and
/// providers. Fails with two of them if the variable fits both.
pub(super) fn setting_of(variable: &str, names: &[String]) -> Result<String, [String; 2]> {
    let key = spelled_out(variable);
    let exists = |part: &str| MECHANISMS.contains(&part) || names.iter().any(|name| name == part);
    let parts = key.split('.').map(|part| {
        let old = swapped(part);
        match (exists(part), exists(&old)) {
            (true, true) if old != part => Err([part.to_owned(), old]),
            (false, true) => Ok(old),
            _ => Ok(part.to_owned()),
        }
    });
    let key = parts.collect::<Result<Vec<_>, _>>()?.join(".");
    let ours = format!("klamm.{key}");
    Ok(match BROKER_SETTINGS.get(&ours) {
        Some(_) => ours,
        None => key,
    })
}

/// The setting that Kafka's images make of a variable without its prefix.
pub(super) fn spelled_out(variable: &str) -> String {
    let variable = variable
        .strip_prefix(BEFORE_SETTINGS_OF_BITNAMI)
        .unwrap_or(variable);
    let dotted = variable.to_lowercase().replace('_', ".");
    dotted.replace("...", "-").replace("..", "_")
}

fn swapped(name: &str) -> String {
    let swap = |character| match character {
        '-' => '_',
        '_' => '-',
        other => other,
    };
    name.chars().map(swap).collect()
}

/// The names in a list of names or of listeners, in lower case.
pub(super) fn names_in(settings: &Configs, setting: &str) -> Vec<String> {
    let names = entries(settings, setting)
        .map(|entry| entry.split_once("://").map_or(entry, |(name, _)| name));
    names.map(|name| name.trim().to_lowercase()).collect()
}
