//! Findings about the services beside a cluster: schema registries and Kafka Connect.
//!
//! Only their traces in the cluster are visible: groups, names of topics, and first batches.

use klamm_admin_api::mirror::Verdict::Differs;

use super::{Content, Findings, GroupSurvey, Survey};

/// The start of the names of MSK Connect's topics and worker groups.
const MSK_CONNECT: &str = "__amazon_msk_connect_";

pub(super) fn schema_registries(survey: &Survey, findings: &mut Findings) {
    let remedy = "Klamm's own registry serves the same ids: mirror _schemas without --since, stop all \
        instances of the old registry, and promote that topic; if the registry uses another topic, \
        run `klamm schema copy --from URL` instead; see docs/migration.md";
    findings.add_for_names(
        Differs,
        "schemas",
        groups(survey, is_registry_group),
        "groups point to a schema registry",
        remedy,
    );
    findings.add_for_names(
        Differs,
        "schemas",
        selected_topics(survey, is_registry_topic)
            .chain(topics_with(survey, Content::RegistryState)),
        "topics look like a schema registry's storage",
        remedy,
    );
    findings.add_for_names(
        Differs,
        "schemas",
        unselected_topics(survey, is_registry_topic),
        "topics look like a schema registry's storage, but are not selected",
        "add them to --topics or run `klamm schema copy --from URL`; otherwise the schemas are lost \
         when the source is shut down",
    );
    findings.add_for_names(
        Differs,
        "schemas",
        topics_with(survey, Content::ConfluentFormat),
        "the first records look like Confluent's wire format",
        "consumers need the same schema ids: mirror _schemas or run `klamm schema copy --from URL`; \
         or keep the registry, and set klamm.schema.registry.url for tables and searches",
    );
    findings.add_for_names(
        Differs,
        "schemas",
        topics_with(survey, Content::GlueFormat),
        "the first records look like the wire format of AWS Glue Schema Registry",
        "keep the registry and the clients' IAM permissions for it; set \
         klamm.schema.glue.enable=true for tables and searches",
    );
}

pub(super) fn connect_workers(survey: &Survey, findings: &mut Findings) {
    let remedy = "mirror the workers' config, offset and status topics in full; then stop all workers, \
        promote those topics and the connectors' output, and start the workers on Klamm";
    let is_self_managed = |name: &&str| !name.starts_with(MSK_CONNECT);
    let workers = groups(survey, |group| group.protocol == "connect");
    findings.add_for_names(
        Differs,
        "connect",
        workers.filter(is_self_managed),
        "groups of Connect workers",
        remedy,
    );
    let internal =
        selected_topics(survey, is_connect_topic).chain(topics_with(survey, Content::ConnectState));
    findings.add_for_names(
        Differs,
        "connect",
        internal.filter(is_self_managed),
        "topics look like Connect's internal ones",
        remedy,
    );
    findings.add_for_names(
        Differs,
        "connect",
        unselected_topics(survey, is_connect_topic),
        "topics look like Connect's internal ones, but are not selected",
        "add them to --topics, or connectors lose their settings and source offsets",
    );
    findings.add_for_names(
        Differs,
        "connect",
        groups(survey, |group| {
            group.protocol != "connect" && group.id.starts_with("connect-")
        }),
        "groups are named like those of sink connectors",
        "keep the connectors' names, so that they continue at the copied offsets",
    );
    let is_managed = |name: &str| name.starts_with(MSK_CONNECT);
    let managed = selected_topics(survey, is_managed)
        .chain(unselected_topics(survey, is_managed))
        .chain(groups(survey, |group| group.id.starts_with(MSK_CONNECT)));
    findings.add_for_names(
        Differs,
        "connect",
        managed,
        "topics or groups of MSK Connect",
        "delete each connector, promote its offsets topic, and create it for Klamm with the same \
         name and with that topic as offset.storage.topic; see docs/msk.md",
    );
}

/// Confluent's registry and Karapace elect their leader in a group with the protocol `sr`.
fn is_registry_group(group: &GroupSurvey) -> bool {
    const NAMES: [&str; 3] = ["schema-registry", "karapace", "apicurio"];
    group.protocol == "sr" || NAMES.iter().any(|name| group.id.starts_with(name))
}

/// The default names: `_schemas` for Confluent and Karapace, `kafkasql-*` for Apicurio.
fn is_registry_topic(name: &str) -> bool {
    name.starts_with("_schemas") || name.starts_with("kafkasql-")
}

/// The names are free, but most resemble `connect-offsets` or `my_connect_statuses`.
fn is_connect_topic(name: &str) -> bool {
    const ROLES: [&str; 6] = [
        "config", "configs", "offset", "offsets", "status", "statuses",
    ];
    let mut words = name.split(['-', '_', '.']);
    words.any(|word| word == "connect") && words.any(|word| ROLES.contains(&word))
}

fn groups(survey: &Survey, matches: fn(&GroupSurvey) -> bool) -> impl Iterator<Item = &str> {
    let groups = survey.groups.iter().flatten();
    groups
        .filter(move |group| matches(group))
        .map(|group| group.id.as_str())
}

fn selected_topics(survey: &Survey, matches: fn(&str) -> bool) -> impl Iterator<Item = &str> {
    let names = survey.topics.iter().map(|topic| topic.name.as_str());
    names.filter(move |name| matches(name))
}

fn unselected_topics(survey: &Survey, matches: fn(&str) -> bool) -> impl Iterator<Item = &str> {
    let names = survey.unselected_topics.iter().map(String::as_str);
    names.filter(move |name| matches(name))
}

fn topics_with(survey: &Survey, content: Content) -> impl Iterator<Item = &str> {
    let topics = survey.topics.iter();
    topics
        .filter(move |topic| topic.contents.contains(&content))
        .map(|topic| topic.name.as_str())
}
