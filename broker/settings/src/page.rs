//! Generates `docs/settings.md` from the tables.

use std::fmt::Write;

use klamm_metadata::setting::{Effect, Setting, SupportLevel, Table, Unit};
use klamm_metadata::topic_config::{OBSOLETE_SETTINGS, obsolete};
use klamm_metadata::{CLIENT_METRICS_SETTINGS, GROUP_SETTINGS, TOPIC_SETTINGS};

use super::table::PARTS;

const HEAD: &str = "\
# Settings

<!-- Made from the tables in the code: KLAMM_WRITE_DOCS=1 cargo test -p klamm-settings settings_page -->

You can pass a setting when you start a broker, and change many settings while the cluster runs:

```sh
klamm serve --config server.properties --set log.dirs=/var/lib/klamm
klamm config set broker default log.retention.ms=86400000
klamm config set topic orders retention.ms=3600000
```

Klamm uses Kafka's setting names. Settings that only Klamm has begin with `klamm.`. The defaults are the same as in
Apache Kafka 4.4, unless the description says otherwise. For a new cluster, start with the
[most important settings](setup.md#settings-to-decide-on-first).

## How to set a value

At startup, a broker reads three sources. Each source overrides the sources before it.

1. **A file,** given with `--config FILE`. As in Kafka's `server.properties`, each line has the form `name=value`. `#`
   starts a comment, and a trailing backslash continues the line. The file may be in UTF-8, Latin-1, or UTF-16 with a
   byte-order mark.
2. **Environment variables,** such as `KLAMM_LOG_DIRS` for `log.dirs`. Write the name in upper case, and add the prefix
   `KLAMM_`. Replace a dot with `_`, an underscore with `__`, and a hyphen with `___`. Do not repeat
   the prefix for Klamm's own settings: `klamm.log.level` becomes `KLAMM_LOG_LEVEL`. The
   [container image](docker.md#settings) also reads `KAFKA_*` variables.
3. **The command line,** with `--set NAME=VALUE`. You can repeat this option.

The broker refuses to start if a name is unknown, a value is out of range, or two settings conflict. The error message
says what to change. Two kinds of unknown variables are only logged and then ignored:

- Variables that container platforms create for a service named klamm, such as `KLAMM_PORT` and `KLAMM_0_SERVICE_HOST`.
- Variables carried over from Kafka's container images, such as `KLAMM_HEAP_OPTS`.

### Listener prefixes

To apply a setting to a single listener, add the prefix `listener.name.NAME.` with the listener's name in lower case. An
example is `listener.name.external.ssl.keystore.location`. The prefix works for security settings, `max.connections` and
`max.connection.creation.rate`.

To configure a single login mechanism, also add the mechanism's name, as in
`listener.name.external.plain.sasl.jaas.config`. See [settings for one listener](security.md#settings-for-one-listener).

### When a change takes effect

To find out whether a change needs a restart, look at the **When** column in the tables below:

- *at start*: You have to restart the broker.
- *at once*: You can change the value with [`klamm config set broker`](cli.md#change-settings), for one broker or for
  all brokers. No restart is needed.
- *at once for a listener*: You can change the value without a restart, but only if you use a listener prefix.

Changes to topic and group settings always take effect immediately.

### Names that end in an asterisk

A row such as `controller.quorum.*` covers only the settings that have no row of their own.
";

const OBSOLETE: &str = "\
A topic from Kafka 3, Amazon MSK or Confluent may have the following settings. Kafka 4 rejects them. Klamm stores them, so
that MirrorMaker and topic managers keep working, and shows them only on the topics that have them. The controller logs a
warning for those without effect. Below [feature level](upgrading.md#versions) 22, all of them are discarded.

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
    obsolete_settings(&mut page);
    page
}

fn obsolete_settings(page: &mut String) {
    heading(page, "Obsolete settings of a topic");
    page.push_str(OBSOLETE);
    table(page, OBSOLETE_SETTINGS.rows(), false);
}

fn heading(page: &mut String, title: &str) {
    let _ = write!(page, "\n## {title}\n\n");
}

fn resource(page: &mut String, rows: &Table) {
    let current = rows.rows().filter(|row| obsolete(row.name).is_none());
    table(page, current, false);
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
