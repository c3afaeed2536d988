//! Decides CreateAcls and DeleteAcls (KIP-140).

use std::collections::BTreeSet;
use std::sync::Arc;

use klamm_model::Principal;

use super::{Controller, Decision};
use crate::acl::{
    Acl, AclFilter, CLUSTER_NAME, Host, Operation, PatternType, Permission, ResourceType,
};
use crate::image::SECURITY_LEVEL;
use crate::record::MetadataRecord;
use crate::refusal::Refusal;

/// A new ACL, as received: with Kafka's numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewAcl {
    /// The type of the resources.
    pub resource_type: i8,
    /// The type of the pattern.
    pub pattern_type: i8,
    /// The name or prefix of the resources.
    pub name: String,
    /// The principal, such as `User:alice`.
    pub principal: String,
    /// `*`, an address, or a range of addresses.
    pub host: String,
    /// The operation.
    pub operation: i8,
    /// Whether the operation is allowed or denied.
    pub permission: i8,
}

/// The outcome for each new ACL.
pub type CreateAclsReply = Vec<Result<(), Refusal>>;

/// The ACLs that each filter deletes.
pub type DeleteAclsReply = Vec<Result<Vec<Arc<Acl>>, Refusal>>;

/// Limit for the ACLs that one request may create or delete
/// (`QuorumController.MAX_RECORDS_PER_USER_OP`).
const ACLS_PER_REQUEST_MAX: usize = 10_000;

impl Controller<'_> {
    /// Creates ACLs. Each one is decided independently. An ACL that exists already is a success.
    pub fn create_acls(&self, acls: &[NewAcl]) -> Decision<CreateAclsReply> {
        let level = self.image.require_level(SECURITY_LEVEL, "An ACL");
        let mut created = BTreeSet::new();
        let reply = acls.iter().map(|acl| {
            let acl = acl.parse()?;
            if !self.image.acls().contains(&acl) {
                level.clone()?;
                created.insert(acl);
            }
            Ok(())
        });
        let reply: CreateAclsReply = reply.collect();
        if created.len() > ACLS_PER_REQUEST_MAX {
            return Decision {
                records: Vec::new(),
                reply: vec![Err(Refusal::TooManyAcls); acls.len()],
            };
        }
        let created = created.into_iter().map(|acl| MetadataRecord::Acl { acl });
        Decision {
            records: created.collect(),
            reply,
        }
    }

    /// Deletes all ACLs that match one of the filters. If there are too many, none is deleted.
    pub fn delete_acls(&self, filters: &[AclFilter]) -> Decision<DeleteAclsReply> {
        let found = filters.iter().map(|filter| {
            filter.check()?;
            Ok(self.image.acls().find(filter).cloned().collect())
        });
        let reply: DeleteAclsReply = found.collect();
        let removed: BTreeSet<_> = reply.iter().flatten().flatten().collect();
        if removed.len() > ACLS_PER_REQUEST_MAX {
            let refusal = Refusal::TooManyAclsToRemove(ACLS_PER_REQUEST_MAX);
            return Decision {
                records: Vec::new(),
                reply: vec![Err(refusal); filters.len()],
            };
        }
        let records = removed.into_iter().map(|acl| MetadataRecord::RemoveAcl {
            acl: Acl::clone(acl),
        });
        Decision {
            records: records.collect(),
            reply,
        }
    }
}

impl NewAcl {
    /// Checks the ACL, in the order of `AclApis` and `AclControlManager`.
    ///
    /// # Errors
    /// The first field that is not valid.
    pub fn parse(&self) -> Result<Acl, Refusal> {
        let invalid = |field, code| Refusal::AclField {
            field,
            // The numbers of Kafka that only filters may use.
            value: match code {
                1 => "ANY",
                2 => "MATCH",
                _ => "UNKNOWN",
            },
        };
        let resource_type = ResourceType::from_wire(self.resource_type);
        if resource_type == Some(ResourceType::Cluster) && self.name != CLUSTER_NAME {
            return Err(Refusal::ClusterName);
        }
        if self.name.is_empty() {
            return Err(Refusal::NoResourceName);
        }
        Ok(Acl {
            resource_type: resource_type
                .ok_or_else(|| invalid("resourceType", self.resource_type))?,
            pattern_type: PatternType::from_wire(self.pattern_type)
                .ok_or_else(|| invalid("patternType", self.pattern_type))?,
            name: self.name.clone(),
            operation: Operation::from_wire(self.operation)
                .ok_or_else(|| invalid("operation", self.operation))?,
            permission: Permission::from_wire(self.permission)
                .ok_or_else(|| invalid("permissionType", self.permission))?,
            principal: Principal::parse(&self.principal)
                .ok_or_else(|| Refusal::AclPrincipal(self.principal.clone()))?,
            host: Host::parse(&self.host)?,
        })
    }
}
