//! The options that describe ACLs: those to add, or to search for.

use std::collections::BTreeSet;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use super::binding::{Binding, CLUSTER_NAME, Operation, Pattern, Permission, Resource, label};
use crate::error::CliError;

/// See the [module](self). Names must not be empty: to librdkafka, that would mean all names.
#[derive(Debug, Args)]
pub(super) struct Terms {
    /// A user, or '*' for everybody; repeatable
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    user: Vec<String>,
    /// A topic, or '*' for all; repeatable
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    topic: Vec<String>,
    /// A consumer group, or '*' for all; repeatable
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    group: Vec<String>,
    /// A transactional id, or '*' for all; repeatable
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    transactional_id: Vec<String>,
    /// The cluster itself, for everything that concerns no single topic or group
    #[arg(long)]
    cluster: bool,
    /// The names of topics, groups and transactional ids are prefixes
    #[arg(long)]
    prefix: bool,
    /// Operations to allow, separated by commas
    #[arg(
        long,
        value_name = "OPERATIONS",
        value_delimiter = ',',
        ignore_case = true
    )]
    allow: Vec<Operation>,
    /// Operations to deny, separated by commas; this overrides everything that is allowed
    #[arg(
        long,
        value_name = "OPERATIONS",
        value_delimiter = ',',
        ignore_case = true
    )]
    deny: Vec<Operation>,
    /// Everything that a producer needs: write, describe and create topics, and write and describe
    /// transactional ids
    #[arg(long, requires = "topic", conflicts_with_all = ["allow", "deny"])]
    producer: bool,
    /// Everything that a consumer needs: read and describe topics, and read groups
    #[arg(long, requires_all = ["topic", "group"], conflicts_with_all = ["allow", "deny"])]
    consumer: bool,
    /// Only for clients with this address, or in this range, such as 10.0.0.0/8; repeatable
    #[arg(long, value_name = "ADDRESS", value_parser = NonEmptyStringValueParser::new())]
    host: Vec<String>,
}

/// A kind of resource with a name; `None` for any.
type NamedResource<'a> = (Option<Resource>, Option<&'a str>);
/// A permission with an operation; `None` for any.
type Rule = (Option<Permission>, Option<Operation>);

impl Terms {
    /// The ACLs to add: every operation on every resource, for every user and address.
    ///
    /// # Errors
    /// An option is missing, or a resource does not have the operation.
    pub(super) fn acls(&self) -> Result<Vec<Binding>, CliError> {
        let missing = if self.user.is_empty() {
            "for whom? Add --user"
        } else if self.resources().is_empty() {
            "for what? Add --topic, --group, --transactional-id or --cluster"
        } else if self.rules().is_empty() && !self.producer && !self.consumer {
            "which operations? Add --allow, --deny, --producer or --consumer"
        } else {
            return self.complete();
        };
        Err(CliError::Usage(missing.to_owned()))
    }

    fn complete(&self) -> Result<Vec<Binding>, CliError> {
        let mut acls = self.filters(Pattern::Literal)?;
        for acl in &mut acls {
            acl.host.get_or_insert_with(|| "*".to_owned());
            if acl.pattern == Some(Pattern::Prefixed) && acl.name.as_deref() == Some("*") {
                let text = "'*' already means all names: leave out --prefix";
                return Err(CliError::Usage(text.to_owned()));
            }
            if let (Some(resource), Some(operation)) = (acl.resource, acl.operation) {
                resource.check_operation(operation)?;
            }
        }
        Ok(acls)
    }

    /// Whether no option is given.
    pub(super) fn are_empty(&self) -> bool {
        self.user.is_empty()
            && self.resources().is_empty()
            && self.rules().is_empty()
            && self.host.is_empty()
    }

    /// Filters for ACLs that match all options. With several values of an option, one has to match.
    /// `pattern` says how names are compared if they are no prefixes.
    pub(super) fn filters(&self, pattern: Pattern) -> Result<Vec<Binding>, CliError> {
        let mut bindings = BTreeSet::new();
        for (resource, name) in or_any(self.resources(), (None, None)) {
            let pattern = match resource {
                Some(Resource::Cluster) => Some(Pattern::Literal),
                _ if self.prefix => Some(Pattern::Prefixed),
                _ => name.map(|_| pattern),
            };
            for (permission, operation) in self.rules_for(resource)? {
                for user in or_any(self.user.iter().map(Some).collect(), None) {
                    for host in or_any(self.host.iter().map(Some).collect(), None) {
                        bindings.insert(Binding {
                            principal: user.map(|user| principal(user)),
                            resource,
                            name: name.map(str::to_owned),
                            pattern,
                            permission,
                            operation,
                            host: host.cloned(),
                        });
                    }
                }
            }
        }
        Ok(bindings.into_iter().collect())
    }

    fn resources(&self) -> Vec<NamedResource<'_>> {
        fn named(resource: Resource, names: &[String]) -> impl Iterator<Item = NamedResource<'_>> {
            names
                .iter()
                .map(move |name| (Some(resource), Some(name.as_str())))
        }
        let cluster = self
            .cluster
            .then_some((Some(Resource::Cluster), Some(CLUSTER_NAME)));
        named(Resource::Topic, &self.topic)
            .chain(named(Resource::Group, &self.group))
            .chain(named(Resource::TransactionalId, &self.transactional_id))
            .chain(cluster)
            .collect()
    }

    /// What `--allow` and `--deny` say.
    fn rules(&self) -> Vec<Rule> {
        let allowed = self
            .allow
            .iter()
            .map(|operation| (Some(Permission::Allow), Some(*operation)));
        let denied = self
            .deny
            .iter()
            .map(|operation| (Some(Permission::Deny), Some(*operation)));
        allowed.chain(denied).collect()
    }

    /// The permissions for a kind of resource.
    fn rules_for(&self, resource: Option<Resource>) -> Result<Vec<Rule>, CliError> {
        use Operation::{Create, Describe, Read, Write};
        if !self.producer && !self.consumer {
            return Ok(or_any(self.rules(), (None, None)));
        }
        // The same as in `kafka-acls.sh`.
        let producer: &[Operation] = match resource {
            Some(Resource::Topic) => &[Write, Describe, Create],
            Some(Resource::TransactionalId) => &[Write, Describe],
            _ => &[],
        };
        let consumer: &[Operation] = match resource {
            Some(Resource::Topic) => &[Read, Describe],
            Some(Resource::Group) => &[Read],
            _ => &[],
        };
        let producer = producer.iter().filter(|_| self.producer);
        let consumer = consumer.iter().filter(|_| self.consumer);
        let operations = producer.chain(consumer);
        let rules: Vec<_> = operations
            .map(|operation| (Some(Permission::Allow), Some(*operation)))
            .collect();
        match (rules.is_empty(), resource) {
            (true, Some(resource)) => Err(CliError::Usage(format!(
                "--producer and --consumer do not say what to allow for the resource {}: use a \
                 second command with --allow",
                label(resource)
            ))),
            _ => Ok(rules),
        }
    }
}

fn or_any<T>(values: Vec<T>, any: T) -> Vec<T> {
    match values.is_empty() {
        true => vec![any],
        false => values,
    }
}

/// The principal of a user, who may be named as in Kafka's tools: `User:alice`.
pub(super) fn principal(user: &str) -> String {
    match user.starts_with("User:") {
        true => user.to_owned(),
        false => format!("User:{user}"),
    }
}
