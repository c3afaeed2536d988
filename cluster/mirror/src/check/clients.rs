//! Findings about clients: their groups, logins, quotas and requests.

use std::collections::BTreeSet;

use klamm_admin_api::mirror::Verdict::{self, Blocks, Differs, Unknown};
use klamm_metadata::acl::{PatternType, ResourceType};
use klamm_protocol::APIS;

use super::{Findings, GroupSurvey, Survey, is_kafka_authorizer};
use crate::some_of;

pub(super) fn groups(survey: &Survey, all: &mut Findings) {
    let place = (Differs, "groups");
    if let Some(ids) = all.known(
        "groups",
        "transactional ids",
        &survey.transactional_ids,
        "find out which applications use transactions",
    ) {
        let remedy = "stop the application, promote its output topics, and start it on Klamm";
        all.about(
            place,
            ids.iter().map(String::as_str),
            "transactions are not forwarded",
            remedy,
        );
    }
    let Some(groups) = all.known(
        "groups",
        "groups",
        &survey.groups,
        "allow Describe on the groups",
    ) else {
        return;
    };
    let those = |is_meant: fn(&GroupSurvey) -> bool| {
        groups
            .iter()
            .filter(move |group| is_meant(group))
            .map(|group| group.id.as_str())
    };
    all.about(
        (Unknown, "groups"),
        those(|group| group.side.is_err()),
        "offsets could not be read",
        "allow Describe on the groups",
    );
    all.about(
        place,
        those(|group| group.kind == "share"),
        "share groups continue at their start offsets, so records that were acknowledged beyond \
         them are delivered again",
        "let them catch up before they move; the mirror copies their offsets and settings",
    );
    all.about(
        (Verdict::Ok, "groups"),
        those(|group| group.kind == "consumer"),
        "groups of KIP-848 move like classic ones",
        "",
    );
    let stateful = those(|group| group.kind == "streams");
    all.about(
        place,
        stateful,
        "Streams applications move together with their internal topics",
        "stop them, promote those topics, and start them on Klamm",
    );
    let selected = BTreeSet::from_iter(survey.topics.iter().map(|topic| topic.name.as_str()));
    for (group, side) in groups
        .iter()
        .filter_map(|group| Some((&group.id, group.side.as_ref().ok()?)))
    {
        let (inside, outside): (Vec<_>, Vec<_>) = side
            .topics()
            .into_iter()
            .partition(|topic| selected.contains(topic));
        if !inside.is_empty() && !outside.is_empty() {
            let finding = format!(
                "the group {group} reads {}, and also {}, which is not selected",
                some_of(inside),
                some_of(outside)
            );
            all.add(
                Blocks,
                "groups",
                finding,
                "mirror all of them, or delete the group's old offsets",
            );
        }
    }
    let clients = groups
        .iter()
        .flat_map(|group| &group.side)
        .flat_map(|side| &side.clients);
    all.about(
        (Verdict::Ok, "clients"),
        clients.map(String::as_str),
        "members of groups",
        "",
    );
}

pub(super) fn logins(survey: &Survey, all: &mut Findings) {
    if let Some(settings) = all.known(
        "logins",
        "the brokers' settings",
        &survey.broker_settings,
        "allow DescribeConfigs on the cluster",
    ) {
        let has_sasl = settings
            .get("listener.security.protocol.map")
            .zip(settings.get("listeners"))
            .is_none_or(|(map, listeners)| {
                let mut names = map
                    .split(',')
                    .filter_map(|pair| pair.trim().split_once(':'));
                names.any(|(name, protocol)| {
                    protocol.starts_with("SASL")
                        && listeners
                            .split(',')
                            .any(|one| one.trim().starts_with(&format!("{name}:")))
                })
            });
        let mechanisms = settings
            .values
            .iter()
            .filter(|(name, _)| has_sasl && name.ends_with("sasl.enabled.mechanisms"));
        let unserved = mechanisms
            .flat_map(|(_, names)| names.split(','))
            .map(str::trim)
            .filter(|name| ["GSSAPI", "AWS_MSK_IAM"].contains(name));
        all.about(
            (Differs, "logins"),
            unserved,
            "Klamm does not have these logins",
            "give their clients SCRAM, OAUTHBEARER or certificates",
        );
        let authorizer = settings.get("authorizer.class.name").unwrap_or_default();
        if !authorizer.is_empty() && !is_kafka_authorizer(authorizer) {
            all.add(
                Differs,
                "logins",
                format!("the rules of {authorizer} are not copied, unless they are ACLs"),
                "write them as ACLs with `klamm acl add`",
            );
        }
    }
    if survey.is_on_aws() {
        all.add(
            Differs,
            "logins",
            "IAM policies are not ACLs, and are not copied".to_owned(),
            "--iam-policy USER=FILE prints the equivalent `klamm acl add` commands",
        );
    }
    if let Some(count @ 1..) = all.known(
        "logins",
        "users",
        &survey.users,
        "allow Describe on the cluster",
    ) {
        all.add(
            Differs,
            "logins",
            format!("Kafka's protocol does not reveal the passwords of its {count} users"),
            "use `klamm secure users`, or `klamm user set`",
        );
    }
    if let Some(Some(acls)) = all.known(
        "logins",
        "ACLs",
        &survey.acls,
        "allow Describe on the cluster, or create the mirror with --no-acls",
    ) {
        let of_cluster = acls
            .iter()
            .filter(|acl| acl.resource_type == ResourceType::Cluster as i8);
        all.about(
            (Differs, "logins"),
            of_cluster.map(|acl| acl.principal.as_str()),
            "ACLs for the cluster are not copied",
            "add those that are needed with `klamm acl add`",
        );
        let for_many_topics = acls.iter().filter(|acl| {
            acl.resource_type == ResourceType::Topic as i8
                && (acl.name == "*" || acl.pattern_type == PatternType::Prefixed as i8)
        });
        all.about(
            (Differs, "logins"),
            for_many_topics.map(|acl| acl.principal.as_str()),
            "ACLs for a prefix or for all topics become one ACL for each mirrored topic, unless the \
             mirror selects all such names and Klamm has no such topic of its own",
            "after the move, add those that new topics need with `klamm acl add`",
        );
    }
}

pub(super) fn quotas(survey: &Survey, all: &mut Findings) {
    let quotas = all.known(
        "quotas",
        "quotas",
        &survey.quotas,
        "allow DescribeConfigs on the cluster",
    );
    let names = quotas
        .into_iter()
        .flatten()
        .flat_map(|quota| &quota.limits)
        .map(|(name, _)| name.as_str());
    for name in BTreeSet::from_iter(names) {
        let (finding, remedy) = match name {
            "producer_byte_rate" | "consumer_byte_rate" => (
                "is copied only on request",
                "create the mirror with --quotas",
            ),
            "request_percentage" => (
                "is a share of one thread in Klamm, and is not copied",
                "choose values with docs/quotas.md",
            ),
            "controller_mutation_rate" => ("does not exist in Klamm", "do without it"),
            _ => ("is not copied", "set it with kafka-configs.sh"),
        };
        all.add(Differs, "quotas", format!("{name} {finding}"), remedy);
    }
}

pub(super) fn versions(survey: &Survey, all: &mut Findings) {
    let counted: Vec<_> = survey
        .metrics
        .iter()
        .flat_map(|text| text.lines())
        .filter_map(counted_request)
        .collect();
    if counted.is_empty() {
        let remedy = "name a Prometheus scrape of the brokers with --metrics, which has RequestsPerSec \
            by request and version";
        return all.add(
            Unknown,
            "clients",
            "Kafka's protocol does not reveal the versions of clients".to_owned(),
            remedy,
        );
    }
    let unserved = counted.iter().filter(|(name, version)| {
        APIS.iter()
            .any(|api| api.key.name() == *name && *version < api.accepted_min)
    });
    let unserved =
        BTreeSet::from_iter(unserved.map(|(name, version)| format!("{name} v{version}")));
    match unserved.is_empty() {
        true => all.add(
            Verdict::Ok,
            "clients",
            "no request in the scrape is too old".to_owned(),
            "",
        ),
        false => all.add(
            Blocks,
            "clients",
            format!(
                "clients send requests that Klamm does not serve: {}",
                some_of(unserved)
            ),
            "upgrade those clients",
        ),
    }
}

/// The API and the version in a line of metrics whose value is not 0.
fn counted_request(line: &str) -> Option<(&str, i16)> {
    let (labels, value) = line.split_once('{')?.1.rsplit_once('}')?;
    let label = |name: &str| {
        let mut pairs = labels
            .split(',')
            .filter_map(|pair| pair.trim().split_once('='));
        pairs
            .find(|(key, _)| *key == name)
            .map(|(_, value)| value.trim_matches('"'))
    };
    let request = match label("request")? {
        "FetchConsumer" | "FetchFollower" => "Fetch",
        request => request,
    };
    let count: f64 = value.split_whitespace().next()?.parse().ok()?;
    (count > 0.0).then_some((request, label("version")?.parse().ok()?))
}
