//! Who can still log in and create users, so that the last of them is not deleted.
//!
//! The answer is for the listeners of this broker. If tokens or mapped certificates may stand for an
//! administrator, it is assumed that they do.

use std::collections::BTreeSet;
use std::net::IpAddr;

use klamm_identity::sasl::Mechanism;
use klamm_identity::tls::ClientAuth;
use klamm_metadata::MetadataImage;
use klamm_metadata::acl::{Authorizer, Operation, Resource};
use klamm_metadata::controller::ScramDeletion;
use klamm_model::{Principal, ScramMechanism};
use klamm_settings::BrokerConfig;

/// The users whose passwords must not be deleted, because no other administrator could log in. `address`
/// is that of the client.
///
/// Even one of two passwords is kept: clients delete a user with one request for each.
pub(crate) fn last_among(
    deletions: &[ScramDeletion],
    config: &BrokerConfig,
    image: &MetadataImage,
    address: IpAddr,
) -> BTreeSet<String> {
    let restrictions = config
        .authorizer
        .as_ref()
        .filter(|authorizer| authorizer.enforces);
    let is_administrator = |principal: &Principal| {
        restrictions.is_none_or(|config| {
            let authorizer = Authorizer {
                acls: image.acls(),
                settings: &config.settings,
            };
            authorizer
                .decide(principal, address, Operation::Alter, Resource::CLUSTER)
                .is_allowed
        })
    };
    let is_named = |name: &str| is_administrator(&Principal::user(name));
    // Without mapping rules, a certificate's principal is its subject, such as `CN=alice`.
    let has_subject = || {
        let super_users = restrictions
            .into_iter()
            .flat_map(|authorizer| authorizer.settings.super_users());
        let mut named = super_users.chain(image.acls().iter().map(|acl| &acl.principal));
        named.any(|principal| principal.name().contains('=') && is_administrator(principal))
    };
    let mut usable = BTreeSet::new();
    for security in config.listeners.iter().map(|listener| &listener.security) {
        let Some(sasl) = &security.sasl else {
            let asking = security.tls.as_ref();
            let asking = asking.filter(|tls| tls.client_auth != ClientAuth::None);
            let has_certificate = asking.is_some_and(|tls| {
                !["", "DEFAULT"].contains(&tls.mapping_rules.as_str()) || has_subject()
            });
            match has_certificate || is_administrator(&Principal::anonymous()) {
                true => return BTreeSet::new(),
                false => continue,
            }
        };
        if sasl.identity_provider.is_some() || sasl.plain_users.names().any(is_named) {
            return BTreeSet::new();
        }
        // PLAIN uses the password of either mechanism.
        usable.extend(ScramMechanism::ALL.into_iter().filter(|stored| {
            let mut enabled = sasl.mechanisms.iter();
            enabled.any(|mechanism| {
                *mechanism == Mechanism::Plain || mechanism.name() == stored.name()
            })
        }));
    }
    let users = image.users().describe([]);
    let names = users.iter().map(|(name, _)| *name);
    let mut losing = BTreeSet::new();
    for name in names.filter(|name| is_named(name)) {
        let has = |mechanism: &ScramMechanism| {
            usable.contains(mechanism) && image.users().credential(name, *mechanism).is_some()
        };
        let own = deletions.iter().filter(|deletion| deletion.user == name);
        if own
            .filter_map(|deletion| ScramMechanism::from_code(deletion.mechanism))
            .any(|deleted| has(&deleted))
        {
            losing.insert(name.to_owned());
        } else if usable.iter().any(has) {
            return BTreeSet::new();
        }
    }
    losing
}
