//! Generates `docs/settings.md` from the tables.

use std::fmt::Write;

use klamm_metadata::setting::{Effect, Setting, SupportLevel, Table, Unit};
use klamm_metadata::topic_config::OBSOLETE_SETTINGS;
use klamm_metadata::{CLIENT_METRICS_SETTINGS, GROUP_SETTINGS, TOPIC_SETTINGS};

use super::table::PARTS;

const HEAD: &str = "\
# Settings

<!-- Made from the tables in the code: KLAMM_WRITE_DOCS=1 cargo test -p klamm-settings settings_page -->

Settings have Kafka's names wherever Kafka has them; Klamm's own begin with `klamm.`. Defaults are
those of Apache Kafka 4.4 unless the description says otherwise. [Which to decide on first](setup.md#settings-to-decide-on-first)

There are three ways to set them. Later ones win:

1. A file: `klamm serve --config FILE`, in the format of Kafka's `server.properties` (`name=value`,
   `#` starts a comment, a backslash at the end continues the line). UTF-8, Latin-1, or UTF-16 with
   a byte-order mark.
2. Environment variables: `KLAMM_` and the name in upper case with `_` for each `.`, such as
   `KLAMM_LOG_DIRS` for `log.dirs`. For names that begin with `klamm.`, the prefix appears once:
   `KLAMM_LOG_LEVEL` is `klamm.log.level`.
3. The command line: `klamm serve --set NAME=VALUE`, any number of times.

The broker does not start with an unknown name, a value out of range, or a contradiction, and says
what to change. It ignores, and logs, variables that container platforms set for services named
klamm (`KLAMM_PORT`, `KLAMM_0_SERVICE_HOST`) and those of Kafka's images, such as `KLAMM_HEAP_OPTS`.
The [image](docker.md#settings) also reads the variables `KAFKA_*`.

**When** says when a change takes effect: *at start*, or *at once* if it is made while the broker
runs, for one broker or for all (`kafka-configs --alter --entity-type brokers`). *At once for a
listener* is the same for names with the prefix of a listener. Settings of topics and groups always
change at once.

**The prefix** `listener.name.NAME.` sets a security setting, `max.connections` or
`max.connection.creation.rate` for one listener, whose name is in lower case:
`listener.name.external.ssl.keystore.location`. Settings for one login mechanism have its name as well:
`listener.name.external.plain.sasl.jaas.config`. In environment variables, a `_` is `__` and a `-` is
`___`. See [settings for one listener](security.md#settings-for-one-listener).
";

const OBSOLETE: &str = "\
Unlike Kafka 4, Klamm accepts these settings, so that MirrorMaker can create the topics of Kafka 3
and Confluent. They are not stored, and the controller logs a warning.

| Name | Why it has no effect |
|---|---|
";

/// The whole page.
pub fn settings_page() -> String {
    let mut page = HEAD.to_owned();
    for (title, rows) in PARTS {
        heading(&mut page, title);
        table(&mut page, rows.iter(), true);
    }
    for (title, table_of) in [
        ("Settings of a topic", &TOPIC_SETTINGS),
        ("Settings of a group", &GROUP_SETTINGS),
        (
            "Settings of a client metrics subscription",
            &CLIENT_METRICS_SETTINGS,
        ),
    ] {
        heading(&mut page, title);
        resource(&mut page, table_of);
    }
    obsolete(&mut page);
    page
}

fn obsolete(page: &mut String) {
    heading(page, "Obsolete settings of a topic");
    page.push_str(OBSOLETE);
    for (name, reason) in OBSOLETE_SETTINGS {
        let _ = writeln!(page, "| `{name}` | {reason} |");
    }
}

fn heading(page: &mut String, title: &str) {
    let _ = write!(page, "\n## {title}\n\n");
}

fn resource(page: &mut String, rows: &Table) {
    table(page, rows.rows(), false);
}

fn table<'a>(page: &mut String, rows: impl Iterator<Item = &'a Setting>, with_effect: bool) {
    page.push_str("| Name | Type | Default | Values |");
    page.push_str(if with_effect { " When |" } else { "" });
    page.push_str(" Description |\n|---|---|---|---|---|");
    page.push_str(if with_effect { "---|\n" } else { "\n" });
    for row in rows {
        let when = match row.effect {
            _ if !with_effect => "",
            Effect::AtStart => " at start |",
            Effect::AtOnce => " at once |",
            Effect::AtOnceForListener => " at once for a listener |",
        };
        let _ = writeln!(
            page,
            "| `{}` | {} | {} | {} |{when} {} |",
            row.name,
            kind(row),
            default(row),
            cell(&row.valid.to_string()),
            cell(&sentence(row)),
        );
    }
}

fn kind(row: &Setting) -> String {
    let kind = row.kind.to_string().to_lowercase();
    match row.unit {
        Unit::None => kind,
        unit => format!("{kind}, {unit}"),
    }
}

fn default(row: &Setting) -> String {
    match row.default {
        None => String::new(),
        Some("") => "empty".to_owned(),
        Some("9223372036854775807") if row.unit == Unit::Bytes => "no limit (2^63 - 1)".to_owned(),
        Some("9223372036854775807") => "never (2^63 - 1)".to_owned(),
        Some(text) => format!("`{text}`"),
    }
}

fn sentence(row: &Setting) -> String {
    match row.support {
        SupportLevel::Ignored(reason) if reason == row.sentence => format!("No effect: {reason}."),
        SupportLevel::Ignored(reason) => format!("{} *No effect: {reason}.*", row.sentence),
        SupportLevel::DefaultOnly(reason) if reason == row.sentence => {
            format!("Refused: {reason}.")
        }
        SupportLevel::DefaultOnly(reason) => {
            format!("{} *Only the default is accepted: {reason}.*", row.sentence)
        }
        SupportLevel::Served => row.sentence.to_owned(),
    }
}

fn cell(text: &str) -> String {
    text.replace('|', "\\|")
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/settings.md");

    #[test]
    #[expect(
        clippy::disallowed_methods,
        reason = "the page lies in the repository, not on a broker's disk"
    )]
    fn settings_page_is_current() {
        if std::env::var("KLAMM_WRITE_DOCS").is_ok() {
            std::fs::write(PATH, settings_page()).expect("the repository can be written");
        }
        let written = std::fs::read_to_string(PATH).expect("docs/settings.md exists");
        assert!(
            written == settings_page(),
            "docs/settings.md is outdated, regenerate it: KLAMM_WRITE_DOCS=1 cargo test -p klamm-settings settings_page"
        );
    }
}
