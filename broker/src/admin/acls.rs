//! `GET /acls/check`: whether the ACLs allow an operation, and by which rule.

use std::net::{IpAddr, Ipv4Addr};

use klamm_admin_api::access::AclDecision;
use klamm_admin_api::to_json;
use klamm_data_plane::shard::Shard;
use klamm_gateway::acl_names::{AclTerm, check_operation};
use klamm_http::Parameters;
use klamm_metadata::acl::{Authorizer, CLUSTER_NAME, Operation, Resource, ResourceType};
use klamm_model::Principal;
use serde_json::Value;

use super::call::{Call, Outcome, json, malformed};

/// An operation that a client might request.
struct Attempt {
    principal: Principal,
    address: IpAddr,
    operation: Operation,
    resource_type: ResourceType,
    name: String,
}

pub(super) async fn check(call: Call<'_>) -> Outcome {
    let attempt = Attempt::parse(call.query).map_err(malformed)?;
    let decided = call.ask(async move |broker| attempt.decide(&broker.shard));
    Ok(json(&decided.await?))
}

impl Attempt {
    fn parse(query: &str) -> Result<Self, String> {
        let mut parameters = Parameters::decoded(query);
        let mut take = |name: &str| parameters.text(name).unwrap_or_default();
        let resource_type = ResourceType::parse("resource", &take("resource"))?;
        let operation = Operation::parse("operation", &take("operation"))?;
        check_operation(resource_type, operation)?;
        let attempt = Self {
            principal: Principal::parse(&take("principal"))
                .ok_or("principal must be like User:NAME")?,
            address: match &*take("host") {
                "" => Ipv4Addr::LOCALHOST.into(),
                host => host.parse().map_err(|_| "host must be an IP address")?,
            },
            name: match take("name") {
                _ if resource_type == ResourceType::Cluster => CLUSTER_NAME.to_owned(),
                name if name.is_empty() => return Err("name is missing".to_owned()),
                name => name,
            },
            operation,
            resource_type,
        };
        parameters.end().map_err(|error| error.to_string())?;
        Ok(attempt)
    }

    fn decide(&self, shard: &Shard) -> Value {
        let Some(config) = shard.authorizer() else {
            return to_json(&AclDecision {
                allowed: true,
                rule: "there is no authorizer".to_owned(),
            });
        };
        let image = shard.image();
        let authorizer = Authorizer {
            acls: image.acls(),
            settings: &config.settings,
        };
        let resource = Resource {
            resource_type: self.resource_type,
            name: &self.name,
        };
        let verdict = authorizer.decide(&self.principal, self.address, self.operation, resource);
        let remark = if verdict.is_allowed || config.enforces {
            ""
        } else {
            "; with klamm.authorizer.mode=report, the refusal is only reported"
        };
        to_json(&AclDecision {
            allowed: verdict.is_allowed,
            rule: format!("{}{remark}", verdict.rule),
        })
    }
}
