//! Finds the quotas of the source that would throttle the mirror itself.

use klamm_admin_api::mirror::Verdict::Differs;

use super::{Findings, Login, SourceQuota, Survey};
use crate::first_names;

/// Each limit, with the work that it slows down.
const LIMITS: [(&str, &str); 3] = [
    ("consumer_byte_rate", "the mirror's copy"),
    ("request_percentage", "the mirror's requests"),
    ("producer_byte_rate", "--forward and revert"),
];

/// The users or the client ids of a quota, in Kafka's order of precedence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Scope<'a> {
    Name(&'a str),
    Default,
    Absent,
}

/// One limit of a quota.
struct Limit<'a> {
    user: Scope<'a>,
    client: Scope<'a>,
    value: f64,
}

pub(super) fn report(survey: &Survey, findings: &mut Findings) {
    let remedy = format!(
        "if that is too little, set a higher quota for the mirror's user together with the client \
         id {}, using klamm quota set or kafka-configs.sh",
        survey.client_id
    );
    let user = match &survey.login {
        Login::User(name) => Some(name.as_str()),
        Login::Iam | Login::Derived => None,
    };
    for (name, work) in LIMITS {
        let quotas = survey.quotas.iter().flatten();
        let (matching, of_other_users): (Vec<_>, Vec<_>) = quotas
            .filter_map(|quota| Limit::of(quota, name))
            .filter(|limit| limit.client.includes(Some(survey.client_id)))
            .partition(|limit| limit.user.includes(user));
        // Kafka applies the most specific quota, not the lowest.
        if let Some(limit) = matching
            .iter()
            .min_by_key(|limit| (limit.user, limit.client))
        {
            let finding = format!("{name} limits {work} on each broker: {}", limit.describe());
            findings.add(Differs, "quotas", finding, &remedy);
        }
        if user.is_none() && !of_other_users.is_empty() {
            let limits = first_names(of_other_users.iter().map(Limit::describe));
            let finding =
                format!("{name} limits {work} if this login is one of these users: {limits}");
            findings.add(Differs, "quotas", finding, &remedy);
        }
    }
}

impl<'a> Scope<'a> {
    fn of(quota: &'a SourceQuota, entity_type: &str) -> Self {
        match quota.entity.iter().find(|(kind, _)| kind == entity_type) {
            Some((_, Some(name))) => Self::Name(name),
            Some((_, None)) => Self::Default,
            None => Self::Absent,
        }
    }

    fn includes(self, name: Option<&str>) -> bool {
        match self {
            Self::Name(own) => Some(own) == name,
            Self::Default | Self::Absent => true,
        }
    }

    fn describe(self, label: &str) -> Option<String> {
        match self {
            Self::Name(name) => Some(format!("the {label} {name}")),
            Self::Default => Some(format!("the default {label}")),
            Self::Absent => None,
        }
    }
}

impl<'a> Limit<'a> {
    fn of(quota: &'a SourceQuota, name: &str) -> Option<Self> {
        let (_, value) = quota.limits.iter().find(|(key, _)| key == name)?;
        Some(Self {
            user: Scope::of(quota, "user"),
            client: Scope::of(quota, "client-id"),
            value: *value,
        })
    }

    fn describe(&self) -> String {
        let scopes = [
            self.user.describe("user"),
            self.client.describe("client id"),
        ];
        let scopes: Vec<_> = scopes.into_iter().flatten().collect();
        format!("{} for {}", self.value, scopes.join(" with "))
    }
}
