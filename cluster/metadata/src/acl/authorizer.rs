//! Decides what clients may do, with the same result as Kafka's `StandardAuthorizer`.
//!
//! 1. Super users may do everything.
//! 2. An ACL applies if its pattern matches the resource, and it concerns the client and covers the
//!    operation. If one that applies denies, the client may not.
//! 3. Otherwise, if one that applies allows, the client may.
//! 4. Otherwise the client may not. Only if no ACL at all matches the resource, for any client or
//!    operation, does `allow.everyone.if.no.acl.found` decide.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

use klamm_model::Principal;

use super::image::TypeAcls;
use super::{Acl, AclImage, Operation, PatternType, Permission, Resource, ResourceType, WILDCARD};

/// Decides what clients may do. Decisions allocate nothing.
#[derive(Clone, Copy, Debug)]
pub struct Authorizer<'a> {
    /// The ACLs of the cluster.
    pub acls: &'a AclImage,
    /// The settings of this broker.
    pub settings: &'a AuthorizerSettings,
}

/// The broker settings that affect decisions.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct AuthorizerSettings {
    super_users: BTreeSet<Principal>,
    allows_without_acls: bool,
}

/// A part of `super.users` is not a principal.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("super.users lists principals such as User:alice, separated by semicolons found={0}")]
pub struct InvalidSuperUser(String);

/// A decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verdict<'a> {
    /// Whether the client may perform the operation.
    pub is_allowed: bool,
    /// The reason.
    pub rule: Rule<'a>,
}

/// The reason for a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule<'a> {
    /// The client is a super user.
    SuperUser,
    /// An ACL allows or denies the operation.
    Acl(&'a Acl),
    /// No ACL does.
    Default,
}

impl fmt::Display for Rule<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SuperUser => f.write_str("super user"),
            Self::Acl(acl) => acl.fmt(f),
            Self::Default => f.write_str("no ACL applies"),
        }
    }
}

/// A resource that stands for all that no ACL names. Kafka uses the same name, so an ACL for it has
/// the same effect.
const UNNAMED: &str = "hardcode";

impl AuthorizerSettings {
    /// Parses `super.users`. The other setting is `allow.everyone.if.no.acl.found`.
    ///
    /// # Errors
    /// A super user is not a principal.
    pub fn new(super_users: &str, allows_without_acls: bool) -> Result<Self, InvalidSuperUser> {
        let users = super_users.split(';').map(str::trim);
        let users = users
            .filter(|user| !user.is_empty())
            .map(|user| Principal::parse(user).ok_or_else(|| InvalidSuperUser(user.to_owned())));
        Ok(Self {
            super_users: users.collect::<Result<_, _>>()?,
            allows_without_acls,
        })
    }

    /// `allow.everyone.if.no.acl.found`.
    pub fn allows_without_acls(&self) -> bool {
        self.allows_without_acls
    }

    /// The principals that may do everything.
    pub fn super_users(&self) -> impl Iterator<Item = &Principal> {
        self.super_users.iter()
    }
}

impl<'a> Authorizer<'a> {
    /// Decides whether a client may perform an operation on a resource.
    pub fn decide(
        &self,
        principal: &Principal,
        address: IpAddr,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Verdict<'a> {
        if self.settings.super_users.contains(principal) {
            return Verdict::new(true, Rule::SuperUser);
        }
        let address = address.to_canonical();
        let mut acls = self
            .acls
            .of_type(resource.resource_type)
            .of(resource.name)
            .peekable();
        if acls.peek().is_none() {
            return Verdict::new(self.settings.allows_without_acls, Rule::Default);
        }
        let mut allowed = None;
        for acl in acls.filter(|acl| acl.concerns(principal, address) && acl.covers(operation)) {
            match acl.permission {
                Permission::Deny => return Verdict::new(false, Rule::Acl(acl)),
                Permission::Allow => allowed = Some(acl),
            }
        }
        Verdict::new(allowed.is_some(), allowed.map_or(Rule::Default, Rule::Acl))
    }

    /// Decides whether there may be a resource of this type on which a client may perform an
    /// operation (`Authorizer.authorizeByResourceType`). Allowing one operation implies no others
    /// here.
    ///
    /// - If the client may use a resource that no ACL names: yes.
    /// - If an ACL denies or allows all resources: no, or yes.
    /// - Otherwise there has to be an allowed name or prefix that is not denied as a whole.
    pub fn decide_any(
        &self,
        principal: &Principal,
        address: IpAddr,
        operation: Operation,
        resource_type: ResourceType,
    ) -> Verdict<'a> {
        let name = UNNAMED;
        let unnamed = Resource {
            resource_type,
            name,
        };
        let verdict = self.decide(principal, address, operation, unnamed);
        if verdict.is_allowed {
            return verdict;
        }
        let address = address.to_canonical();
        let applies = |acl: &Acl| {
            acl.concerns(principal, address) && [Operation::All, operation].contains(&acl.operation)
        };
        let denies = |acl: &Acl| acl.permission == Permission::Deny && applies(acl);
        let allows = |acl: &Acl| acl.permission == Permission::Allow && applies(acl);
        let acls = self.acls.of_type(resource_type);
        if let Some(acl) = acls.with_name(WILDCARD).find(|acl| denies(acl)) {
            return Verdict::new(false, Rule::Acl(acl));
        }
        let for_all = acls.with_name(WILDCARD).find(|acl| allows(acl));
        let allowed = for_all.or_else(|| {
            let mut allowed = acls.iter().map(|acl| &**acl).filter(|acl| allows(acl));
            allowed.find(|acl| !is_denied_as_a_whole(acls, acl, denies))
        });
        Verdict::new(allowed.is_some(), allowed.map_or(Rule::Default, Rule::Acl))
    }

    /// The operations that a client may perform on a resource, as a bit field: bit n stands for the
    /// operation with number n (KIP-430).
    pub fn operations(
        &self,
        principal: &Principal,
        address: IpAddr,
        resource: Resource<'_>,
    ) -> i32 {
        let operations = resource.resource_type.operations().iter();
        let allowed = operations.filter(|operation| {
            self.decide(principal, address, **operation, resource)
                .is_allowed
        });
        allowed.fold(0, |bits, operation| bits | operation.bit())
    }
}

/// Whether an ACL that applies to the same client denies everything that `allowed` allows.
fn is_denied_as_a_whole(acls: &TypeAcls, allowed: &Acl, denies: impl Fn(&Acl) -> bool) -> bool {
    let is_name_denied = || acls.with_name(&allowed.name).any(&denies);
    acls.with_prefix_of(&allowed.name).any(&denies)
        || allowed.pattern_type == PatternType::Literal && is_name_denied()
}

impl<'a> Verdict<'a> {
    const fn new(is_allowed: bool, rule: Rule<'a>) -> Self {
        Self { is_allowed, rule }
    }
}
