//! Which requests a client may send: asks the access control lists, and reports what they refuse.
//!
//! Handlers ask for each resource that a request names, through [`Rights`]. Without an authorizer,
//! everything is allowed.

pub(crate) mod administrators;
mod audit;
mod rules;

use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;

use klamm_data_plane::net::session::Session;
use klamm_data_plane::shard::{Shard, lost_cluster};
use klamm_metadata::acl::{AclImage, Authorizer, Operation, Resource, ResourceType, Verdict};
use klamm_model::Principal;
use klamm_protocol::ErrorCode;
use klamm_settings::AuthorizerConfig;

pub(crate) use self::audit::{AuditLog, AuditedRequest, Auditor};

/// The sender of a request.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    /// The client's identity when it sent the request.
    pub(crate) session: Rc<Session>,
    /// The client's own address, even if another broker has forwarded the request.
    pub(crate) address: SocketAddr,
}

impl Client {
    /// Whether a broker writes what its devices have sent. It has checked their ACLs and quotas itself.
    pub(crate) fn is_broker(&self) -> bool {
        // Whoever may create tokens for others chooses their principal.
        self.session.principal.is_broker() && !self.session.by_token
    }
}

/// The permissions of the client that has sent a request, at the time of the request: a request that
/// waits is answered even if a permission is revoked meanwhile, as in Kafka.
#[derive(Clone)]
pub(crate) struct Rights {
    pub(crate) client: Client,
    /// `None` if there is no authorizer.
    restrictions: Option<Restrictions>,
    auditor: Auditor,
}

/// The ACLs with the settings of the authorizer. They are taken once for each request, because a
/// request may ask for thousands of resources.
#[derive(Clone)]
struct Restrictions {
    acls: AclImage,
    config: Arc<AuthorizerConfig>,
    /// Whether the ACLs of a lost cluster may still come back from the archive.
    awaits_acls: bool,
}

impl Rights {
    pub(crate) fn new(shard: &Shard, client: Client, auditor: Auditor) -> Self {
        let authorizer = shard.authorizer().filter(|_| !client.is_broker());
        let restrictions = authorizer.map(|config| {
            let acls = shard.image().acls().clone();
            let awaits_acls = lost_cluster::is_awaited(shard) && acls.iter().next().is_none();
            Restrictions {
                acls,
                config,
                awaits_acls,
            }
        });
        Self {
            client,
            restrictions,
            auditor,
        }
    }

    /// Whether the client may perform an operation that it has asked for. A refusal is reported.
    pub(crate) fn allow(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.decide(|authorizer| {
            let principal = self.principal();
            let address = self.address();
            let verdict = authorizer.decide(principal, address, operation, resource);
            if !verdict.is_allowed {
                self.report(operation, resource, verdict.rule);
            }
            verdict
        })
    }

    /// Like [`allow`](Self::allow), with the error code for a refusal.
    pub(crate) fn check(
        &self,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), ErrorCode> {
        if self.allow(operation, resource) {
            return Ok(());
        }
        let awaiting = self
            .restrictions
            .as_ref()
            .filter(|restrictions| restrictions.awaits_acls);
        let retriable = awaiting.and_then(|_| retriable_refusal(operation, resource.resource_type));
        Err(retriable.unwrap_or(refusal(resource.resource_type)))
    }

    /// Whether to show the client a resource that it has not named. Nothing is reported.
    pub(crate) fn shows(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.decide(|authorizer| {
            let principal = self.principal();
            let address = self.address();
            authorizer.decide(principal, address, operation, resource)
        })
    }

    /// Whether the client may perform an operation on some resource of a type.
    pub(crate) fn allow_any(&self, operation: Operation, resource_type: ResourceType) -> bool {
        self.decide(|authorizer| {
            let principal = self.principal();
            let address = self.address();
            authorizer.decide_any(principal, address, operation, resource_type)
        })
    }

    /// The operations that the client may perform on a resource, as a bit field (KIP-430).
    pub(crate) fn operations(&self, resource: Resource<'_>) -> i32 {
        match &self.restrictions {
            Some(restrictions) if restrictions.config.enforces => restrictions
                .authorizer()
                .operations(self.principal(), self.address(), resource),
            _ => resource.resource_type.all_operations(),
        }
    }

    /// The operations that the client may perform on the cluster; none if it may not describe it.
    pub(crate) fn cluster_operations(&self) -> i32 {
        match self.allow(Operation::Describe, Resource::CLUSTER) {
            true => self.operations(Resource::CLUSTER),
            false => 0,
        }
    }

    /// Whether there is an authorizer, so that [`allow`](Self::allow) may refuse something.
    pub(crate) fn are_restricted(&self) -> bool {
        self.restrictions.is_some()
    }

    fn principal(&self) -> &Principal {
        &self.client.session.principal
    }

    fn address(&self) -> IpAddr {
        self.client.address.ip()
    }

    fn decide<'a>(&'a self, decide: impl FnOnce(Authorizer<'a>) -> Verdict<'a>) -> bool {
        match &self.restrictions {
            Some(restrictions) => {
                let is_allowed = decide(restrictions.authorizer()).is_allowed;
                is_allowed || !restrictions.config.enforces
            }
            None => true,
        }
    }
}

impl Restrictions {
    fn authorizer(&self) -> Authorizer<'_> {
        Authorizer {
            acls: &self.acls,
            settings: &self.config.settings,
        }
    }
}

/// The error code for a client without permission for a resource of this type.
const fn refusal(resource_type: ResourceType) -> ErrorCode {
    match resource_type {
        ResourceType::Topic => ErrorCode::TopicAuthorizationFailed,
        ResourceType::Group => ErrorCode::GroupAuthorizationFailed,
        ResourceType::Cluster => ErrorCode::ClusterAuthorizationFailed,
        ResourceType::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
        ResourceType::DelegationToken | ResourceType::User => {
            ErrorCode::DelegationTokenAuthorizationFailed
        }
    }
}

/// The error code with which an application waits for a recovery, as it does without an authorizer.
/// An authorization error would end it for good.
const fn retriable_refusal(operation: Operation, resource_type: ResourceType) -> Option<ErrorCode> {
    use Operation::{Create, Describe, IdempotentWrite, Read, Write};
    use ResourceType::{Cluster, Group, Topic, TransactionalId};
    match (resource_type, operation) {
        (Topic, Describe) => Some(ErrorCode::LeaderNotAvailable),
        (Topic, Read | Write) => Some(ErrorCode::NotLeaderOrFollower),
        (Topic, Create) => Some(ErrorCode::NotController),
        (Group | TransactionalId, Describe | Read | Write) => {
            Some(ErrorCode::CoordinatorNotAvailable)
        }
        (Cluster, IdempotentWrite) => Some(ErrorCode::CoordinatorLoadInProgress),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use klamm_metadata::acl::{Acl, AuthorizerSettings, Host, PatternType, Permission};

    use super::*;

    /// The rights of a client that may read the topic "t", and nothing else.
    fn rights(enforces: bool) -> Rights {
        let principal = Principal::parse("User:alice").expect("a principal");
        let acl = Acl {
            resource_type: ResourceType::Topic,
            pattern_type: PatternType::Literal,
            name: "t".to_owned(),
            principal: principal.clone(),
            host: Host::parse("*").expect("a host"),
            operation: Operation::Read,
            permission: Permission::Allow,
        };
        Rights {
            client: Client {
                session: Rc::new(Session::of(principal)),
                address: SocketAddr::from(([127, 0, 0, 1], 9)),
            },
            restrictions: Some(Restrictions {
                acls: [acl].into_iter().collect(),
                config: Arc::new(AuthorizerConfig {
                    settings: AuthorizerSettings::default(),
                    enforces,
                }),
                awaits_acls: false,
            }),
            auditor: Auditor::sample(),
        }
    }

    #[test]
    fn a_refusal_has_the_error_code_of_the_resource() {
        let check = |resource| rights(true).check(Operation::Read, resource);
        assert_eq!(check(Resource::topic("t")), Ok(()));
        for (resource, error) in [
            (Resource::topic("u"), ErrorCode::TopicAuthorizationFailed),
            (Resource::group("t"), ErrorCode::GroupAuthorizationFailed),
            (Resource::CLUSTER, ErrorCode::ClusterAuthorizationFailed),
            (
                Resource::transactional_id("t"),
                ErrorCode::TransactionalIdAuthorizationFailed,
            ),
        ] {
            assert_eq!(check(resource), Err(error));
        }
    }

    #[test]
    fn operations_are_those_that_the_client_may_perform() {
        let read = 1 << 3;
        let describe = 1 << 8;
        let operations = |resource| rights(true).operations(resource);
        assert_eq!(operations(Resource::topic("t")), read | describe);
        assert_eq!(operations(Resource::topic("u")), 0);
        assert_eq!(rights(true).cluster_operations(), 0);
    }

    #[test]
    fn nothing_is_refused_if_refusals_are_only_reported() {
        let rights = rights(false);
        let cluster = Resource::CLUSTER;
        assert!(rights.allow(Operation::Alter, cluster));
        assert!(rights.shows(Operation::Describe, cluster));
        assert!(rights.allow_any(Operation::Write, ResourceType::Topic));
        let all = ResourceType::Cluster.all_operations();
        assert_eq!(rights.cluster_operations(), all);
    }
}
