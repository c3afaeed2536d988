//! `klamm acl check`: asks a broker whether a user may do something, and by which rule.
//!
//! Kafka's protocol has no such request, and the ACLs alone do not show super users or the mode of
//! the authorizer. So the command uses the admin port.

use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args};
use klamm_admin_api::access::AclDecision;

use super::binding::{CLUSTER_NAME, Operation, Resource, label};
use super::terms::principal;
use crate::admin::{Admin, BrokerResponse, with_query};
use crate::connection::Connection;
use crate::error::{CliError, FAILED};
use crate::output::{Printer, printable};

/// `klamm acl check`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("resource").required(true))]
pub(super) struct Check {
    /// The user
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    user: String,
    /// The operation
    #[arg(long, ignore_case = true)]
    operation: Operation,
    /// On this topic
    #[arg(long, value_name = "NAME", group = "resource")]
    topic: Option<String>,
    /// On this consumer group
    #[arg(long, value_name = "NAME", group = "resource")]
    group: Option<String>,
    /// On this transactional id
    #[arg(long, value_name = "ID", group = "resource")]
    transactional_id: Option<String>,
    /// On the cluster itself
    #[arg(long, group = "resource")]
    cluster: bool,
    /// The IP address of the client
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1")]
    host: std::net::IpAddr,
    /// The admin port (klamm.admin.listener) of a broker as HOST:PORT, or https://HOST:PORT if it has
    /// TLS; or several separated by commas [default: discovered through --bootstrap, or 127.0.0.1:9644]
    #[arg(
        short,
        long,
        value_name = "HOST:PORT",
        env = "KLAMM_ADMIN",
        value_delimiter = ','
    )]
    admin: Vec<String>,
}

impl Check {
    pub(super) fn run(
        &self,
        connection: &Connection,
        printer: &mut Printer,
    ) -> Result<(), CliError> {
        let path = self.path()?;
        let answer = Admin::at(self.admin.clone(), connection)?.get(&path)?;
        let decision = BrokerResponse::<AclDecision>::parse(&answer)?;
        let verdict = if decision.allowed {
            "allowed"
        } else {
            "denied"
        };
        printer.say(
            &decision.json,
            &format!("{verdict}: {}", printable(&decision.rule)),
        )?;
        if decision.allowed {
            return Ok(());
        }
        let user = printable(&principal(&self.user));
        Err(CliError::rejected(
            FAILED,
            format!("{user} is not allowed to do this"),
        ))
    }

    fn path(&self) -> Result<String, CliError> {
        let (resource, name) = match (&self.topic, &self.group, &self.transactional_id) {
            (Some(topic), ..) => (Resource::Topic, topic.as_str()),
            (_, Some(group), _) => (Resource::Group, group.as_str()),
            (.., Some(id)) => (Resource::TransactionalId, id.as_str()),
            (None, None, None) => (Resource::Cluster, CLUSTER_NAME),
        };
        if self.operation == Operation::All {
            return Err(CliError::Usage(
                "clients never ask for all: name one operation".to_owned(),
            ));
        }
        resource.check_operation(self.operation)?;
        let parameters = [
            ("principal", &*principal(&self.user)),
            ("operation", &label(self.operation)),
            ("resource", &label(resource)),
            ("name", name),
            ("host", &self.host.to_string()),
        ];
        Ok(with_query("/acls/check", parameters))
    }
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches as _};

    use super::*;

    fn path(words: &str) -> Option<String> {
        let command = Check::augment_args(Command::new("klamm").no_binary_name(true));
        let matches = command.try_get_matches_from(words.split(' ')).ok()?;
        Check::from_arg_matches(&matches).ok()?.path().ok()
    }

    #[test]
    fn names_are_percent_encoded() {
        let expected = "/acls/check?principal=User%3ACN%3Da&operation=write\
                        &resource=transactional-id&name=a%26b&host=%3A%3A1";
        let words = "--user CN=a --operation Write --transactional-id a&b --host ::1";
        assert_eq!(path(words).as_deref(), Some(expected));
    }

    #[test]
    fn a_question_needs_one_resource_and_one_of_its_operations() {
        assert!(path("--user a --operation alter --cluster").is_some());
        assert_eq!(path("--user a --operation read"), None);
        assert_eq!(path("--user a --operation read --topic t --group g"), None);
        assert_eq!(path("--user a --operation write --group g"), None);
        assert_eq!(path("--user a --operation all --topic t"), None);
    }
}
