//! Asks a Klamm source for what mirrors do not copy. [`klamm_mirror::uncopied`] has the rules.

use klamm_mirror::uncopied;
use klamm_mirror_client::{Source, SourceError};

use crate::Mirror;

/// Returns the lines for the mirror's status.
pub(super) async fn find(mirror: &Mirror, source: &Source) -> Vec<String> {
    let (users, settings, quotas) = tokio::join!(
        source.users(),
        source.shared_broker_settings(),
        source.quotas()
    );
    let image = mirror.shard().image();
    let lines = [
        or_unknown("users", users.map(|users| uncopied::users(&users, &image))),
        or_unknown(
            "the settings of brokers",
            settings.map(|settings| uncopied::broker_settings(&settings, &image)),
        ),
        or_unknown(
            "quotas",
            quotas.map(|quotas| uncopied::quotas(&quotas, &image)),
        ),
        Some(uncopied::NEVER_COPIED.to_owned()),
    ];
    lines.into_iter().flatten().collect()
}

fn or_unknown(what: &str, compared: Result<Option<String>, SourceError>) -> Option<String> {
    compared.unwrap_or_else(|error| {
        Some(format!(
            "{what} cannot be compared with the source: {error}"
        ))
    })
}
