//! Finds out whether the source lets everybody use the resources that have no ACL.
//!
//! The setting belongs to the authorizer, so Kafka's brokers do not know its type and treat it as a
//! secret: DescribeConfigs lists its name if it is set, but never its value. The same holds for
//! `super.users`. The value is therefore inferred from the permissions of the check's own user.

use klamm_admin_api::mirror::Verdict::{self, Differs, Unknown};
use klamm_metadata::acl::{CLUSTER_NAME, PatternType, ResourceType};

use super::{AclEntry, Findings, Login, Survey, is_kafka_authorizer};
use crate::first_names;

/// The setting that opens resources without ACLs to everybody.
pub const OPEN_DEFAULT_SETTING: &str = "allow.everyone.if.no.acl.found";
/// A topic that is not expected to exist or to have an ACL.
pub const PROBE_TOPIC: &str = "klamm-migrate-check-probe";

const REMEDY: &str = "with an authorizer, Klamm denies clients that have no ACL: set \
    allow.everyone.if.no.acl.found=true on its brokers, or start with klamm.authorizer.mode=report \
    and add the ACLs that `klamm acl report` prints";

/// The access to resources without ACLs. The texts give the evidence, or say why there is none.
enum DefaultAccess {
    Open(&'static str),
    Closed(&'static str),
    Uncertain(&'static str),
}

pub(super) fn report(survey: &Survey, findings: &mut Findings) {
    if matches!(survey.acls, Ok(None)) {
        let finding = "the source has no authorizer that keeps ACLs, so none are copied";
        return findings.add(Verdict::Ok, "logins", finding.to_owned(), REMEDY);
    }
    let (verdict, mut finding) = match default_access(survey) {
        DefaultAccess::Closed(evidence) => {
            let finding = format!("resources without ACLs are closed, as in Klamm ({evidence})");
            return findings.add(Verdict::Ok, "logins", finding, "");
        }
        DefaultAccess::Open(evidence) => (
            Differs,
            format!("the source has {OPEN_DEFAULT_SETTING}=true ({evidence})"),
        ),
        DefaultAccess::Uncertain(reason) => (
            Unknown,
            format!("{OPEN_DEFAULT_SETTING} may be true, which is MSK's default ({reason})"),
        ),
    };
    if let Ok(Some(acls)) = &survey.acls {
        let resources = resources_without_acls(survey, acls);
        if !resources.is_empty() {
            finding += &format!("; no ACL exists for {}", first_names(resources));
        }
    }
    findings.add(verdict, "logins", finding, REMEDY);
}

fn default_access(survey: &Survey) -> DefaultAccess {
    use DefaultAccess::{Closed, Open, Uncertain};
    let (Ok(settings), Ok(hidden)) = (&survey.broker_settings, &survey.hidden_settings) else {
        return Uncertain("the brokers' settings could not be read");
    };
    match settings.get(OPEN_DEFAULT_SETTING) {
        Some(value) if value.trim().eq_ignore_ascii_case("true") => {
            return Open("a broker shows the value");
        }
        Some(_) => return Closed("a broker shows the setting"),
        None => {}
    }
    if survey.login == Login::Iam {
        return Uncertain("the value is hidden, and ACLs do not apply to this IAM login");
    }
    if !settings
        .get("authorizer.class.name")
        .is_some_and(is_kafka_authorizer)
    {
        return Uncertain("the value is hidden, and the authorizer is not Kafka's own");
    }
    if !hidden.contains(OPEN_DEFAULT_SETTING) {
        // Apache Kafka lists every setting of its file, but a managed service may filter the list.
        return match survey.is_on_aws() {
            true => Uncertain("the broker does not list the setting"),
            false => Closed("the broker lists no setting that opens them"),
        };
    }
    let Ok(Some(acls)) = &survey.acls else {
        return Uncertain("it is set, but its value and the ACLs are hidden");
    };
    let may_have_super_users = hidden.contains("super.users")
        || settings.get("super.users").is_some()
        || survey.is_on_aws();
    match is_allowed_without_acl(survey, acls) {
        Some(false) => Closed("this user is refused a topic that has no ACL"),
        Some(true) if may_have_super_users && !is_refused_anything(survey) => {
            Uncertain("it is set to a hidden value, and this user may be a super user")
        }
        Some(true) => Open("inferred: this user is not a super user, but needs no ACL"),
        None => Uncertain("it is set to a hidden value, and all that was tried has ACLs"),
    }
}

/// Whether the user may use a resource that has no ACL; `None` if the survey has met none.
fn is_allowed_without_acl(survey: &Survey, acls: &[AclEntry]) -> Option<bool> {
    if survey.is_probe_allowed.is_some() && !has_acl(acls, ResourceType::Topic, PROBE_TOPIC) {
        return survey.is_probe_allowed;
    }
    // Describe on the cluster lists all groups, so only a group whose offsets were read counts.
    let mut groups = survey.groups.iter().flatten();
    let has_read_group = groups.any(|group| {
        let has_offsets = group
            .side
            .as_ref()
            .is_ok_and(|side| !side.offsets.is_empty());
        has_offsets && !has_acl(acls, ResourceType::Group, &group.id)
    });
    let has_seen_topic = survey
        .topics
        .iter()
        .any(|topic| !has_acl(acls, ResourceType::Topic, &topic.name));
    // Listing the ACLs has needed Describe on the cluster.
    let has_described_cluster = !has_acl(acls, ResourceType::Cluster, CLUSTER_NAME);
    (has_read_group || has_seen_topic || has_described_cluster).then_some(true)
}

/// Whether the user lacks a permission, and so cannot be a super user.
fn is_refused_anything(survey: &Survey) -> bool {
    let everything = ResourceType::Topic.all_operations();
    let mut operations = survey.topics.iter().filter_map(|topic| topic.operations);
    survey.is_probe_allowed == Some(false) || operations.any(|bits| bits & everything != everything)
}

fn resources_without_acls(survey: &Survey, acls: &[AclEntry]) -> Vec<String> {
    let mut resources = Vec::new();
    let mut consider = |kind, label: &str, name: &str| {
        if !has_acl(acls, kind, name) {
            resources.push(format!("{label} {name}"));
        }
    };
    for topic in &survey.topics {
        consider(ResourceType::Topic, "topic", &topic.name);
    }
    for group in survey.groups.iter().flatten() {
        consider(ResourceType::Group, "group", &group.id);
    }
    for id in survey.transactional_ids.iter().flatten() {
        consider(ResourceType::TransactionalId, "transactional id", id);
    }
    resources
}

/// Whether any ACL matches a resource. Its user and operation do not matter to the setting.
fn has_acl(acls: &[AclEntry], kind: ResourceType, name: &str) -> bool {
    let mut of_kind = acls.iter().filter(|acl| acl.resource_type == kind as i8);
    of_kind.any(|acl| match PatternType::from_wire(acl.pattern_type) {
        Some(PatternType::Prefixed) => name.starts_with(&acl.name),
        _ => acl.name == "*" || acl.name == name,
    })
}
