//! Whether strangers on the network can read or change records. Ports that only the broker's machine reaches do not count.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use klamm_admin_api::check::{BrokerSetup, Port};
use klamm_metadata::acl::{Authorizer, AuthorizerSettings, Operation, Permission, Resource};
use klamm_model::{BrokerId, Principal};

use super::{Facts, Finding, failure, restart_with, unknown, warning};
use crate::reason::Code;
use crate::words;

/// A port with this name, on several brokers.
struct NamedPorts<'a> {
    first: &'a Port,
    brokers: Vec<BrokerId>,
}

/// The ports that other machines reach, and for which the condition holds.
fn open_ports<'a>(facts: &Facts<'a>, condition: impl Fn(&Port) -> bool) -> Vec<NamedPorts<'a>> {
    let mut by_name = BTreeMap::new();
    for setup in facts.setups {
        let ports = setup.ports.iter();
        for port in ports.filter(|port| !port.is_loopback && condition(port)) {
            let named = by_name.entry(&port.name).or_insert_with(|| NamedPorts {
                first: port,
                brokers: Vec::new(),
            });
            named.brokers.push(BrokerId(setup.broker));
        }
    }
    by_name.into_values().collect()
}

impl NamedPorts<'_> {
    fn describe(&self) -> String {
        format!(
            "the port {} of {}",
            self.first.name,
            words::brokers(&self.brokers)
        )
    }
}

pub(super) fn encryption(facts: &Facts<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for ports in open_ports(facts, |port| !port.has_tls && !port.has_proxy) {
        let fix = match ports.first.is_for_kafka {
            true => "move its clients to a listener with SASL_SSL, as docs/security.md describes"
                .to_owned(),
            false => restart_with(&format!(
                "listener.name.{}.ssl.keystore.location=FILE",
                ports.first.name
            )),
        };
        findings.push(failure(format!("{} has no TLS", ports.describe()), fix));
    }
    for ports in open_ports(facts, |port| !port.has_tls && port.has_proxy) {
        findings.push(unknown(
            format!(
                "{} has no TLS of its own, but may be behind a proxy",
                ports.describe()
            ),
            "make sure that only the proxy reaches it, and that the proxy uses TLS",
        ));
    }
    if let Some(brokers) = facts.brokers_where(|setup| setup.has_open_peer_port) {
        findings.push(failure(
            format!("whoever reaches the peer port of {brokers} can read and change all records"),
            "set `klamm.cluster.secret` and `klamm.peer.security=require`, in the steps of docs/security.md",
        ));
    }
    findings
}

pub(super) fn logins(facts: &Facts<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    if open_ports(facts, |_| true).is_empty() {
        return findings;
    }
    for ports in open_ports(facts, |port| port.is_for_kafka && !port.needs_login) {
        findings.push(failure(
            format!("{} needs no login", ports.describe()),
            "move its clients to a listener with SASL, or with `ssl.client.auth=required`",
        ));
    }
    if let Some(brokers) = facts.brokers_where(|setup| !setup.enforces_acls) {
        findings.push(failure(
            format!("on {brokers}, every client may do everything"),
            "set `authorizer.class.name` and enforce the ACLs, in the steps of docs/security.md",
        ));
    }
    // The other ports take a request without a login as one of `User:ANONYMOUS`.
    if !open_ports(facts, |port| !port.is_for_kafka).is_empty() {
        findings.extend(anonymous_rights(facts));
    }
    let is_open = |setup: &BrokerSetup| setup.enforces_acls && setup.allows_without_acls;
    if let Some(brokers) = facts.brokers_where(is_open) {
        findings.push(warning(
            format!("on {brokers}, every user may use a topic that has no ACL"),
            restart_with("allow.everyone.if.no.acl.found=false"),
        ));
    }
    findings
}

fn anonymous_rights(facts: &Facts<'_>) -> Option<Finding> {
    if let Some(brokers) = facts.brokers_where(|setup| setup.is_anonymous_super_user) {
        return Some(failure(
            format!(
                "on {brokers}, whoever reaches the admin port or the console may do everything without a login"
            ),
            "remove `User:ANONYMOUS` from `super.users`, and restart the brokers one at a time",
        ));
    }
    let is_open = |setup: &BrokerSetup| may_strangers_administer(facts, setup);
    if let Some(brokers) = facts.brokers_where(is_open) {
        return Some(failure(
            format!(
                "whoever reaches the admin port of {brokers} may erase and copy records without a login"
            ),
            "run `klamm acl add --user ANONYMOUS --cluster --deny alter`; other users then need ACLs for the cluster, too",
        ));
    }
    let strangers = [Principal::anonymous(), Principal::user("*")];
    let mut acls = facts.cluster.snapshot.image.acls().iter();
    let acl =
        acls.find(|acl| acl.permission == Permission::Allow && strangers.contains(&acl.principal))?;
    Some(warning(
        format!(
            "ACLs for {} also apply to HTTP and MQTT clients without a login",
            acl.principal
        ),
        "see `klamm acl list`, and allow these operations only to named users",
    ))
}

/// Whether the admin port accepts changes without a login, from an address that no ACL names.
fn may_strangers_administer(facts: &Facts<'_>, setup: &BrokerSetup) -> bool {
    let mut ports = setup.ports.iter();
    let is_reachable = ports.any(|port| port.name == "admin" && !port.is_loopback);
    let settings = AuthorizerSettings::new("", setup.allows_without_acls);
    let authorizer = Authorizer {
        acls: facts.cluster.snapshot.image.acls(),
        settings: &settings.expect("an empty list of super users is valid"),
    };
    let verdict = authorizer.decide(
        &Principal::anonymous(),
        Ipv4Addr::UNSPECIFIED.into(),
        Operation::Alter,
        Resource::CLUSTER,
    );
    // Without enforced ACLs, another finding says that everything is allowed.
    is_reachable && setup.enforces_acls && verdict.is_allowed
}

pub(super) fn certificates(facts: &Facts<'_>) -> Vec<Finding> {
    const FIX: &str =
        "replace the keystore; `klamm secure renew` does that for the files of `klamm secure init`";
    let mut findings = Vec::new();
    for broker in facts.cluster.brokers.values() {
        for alarm in broker
            .alarms()
            .filter(|alarm| alarm.code == Code::Certificate)
        {
            let reason = format!("broker {}: {}", broker.id.0, alarm.text);
            findings.push(match alarm.is_problem {
                true => failure(reason, FIX),
                false => warning(reason, FIX),
            });
        }
    }
    findings
}
