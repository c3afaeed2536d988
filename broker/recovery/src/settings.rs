//! Saves and restores settings that do not belong to a topic: cluster-wide broker settings, quotas,
//! access control lists, users and mirrors. They are saved together with the topics.

use std::rc::Rc;

use klamm_control_plane::controller;
use klamm_data_plane::shard::Shard;
use klamm_metadata::ResourceKind;
use klamm_metadata::controller::{AlterResource, EntityParts, QuotaAlteration, QuotaOp};
use klamm_metadata::topic_config::RELAY_SETTING;
use klamm_protocol::ErrorCode;
use serde_json::{Map, Value, json};

use super::{Recovery, acls, mirrors, push, users};

/// Key of a quota's entity, in the form that AlterClientQuotas uses: a part without a name means
/// the default entity.
const ENTITY: &str = "entity";
const LIMITS: &str = "limits";

pub(super) fn to_json(shard: &Shard) -> Value {
    let image = &shard.image();
    let quotas = image.client_quotas().described().map(|quotas| {
        let parts = quotas.entity.into_iter();
        let parts = parts.map(|(kind, name)| (kind.to_owned(), name.into()));
        let limits = quotas.limits.into_iter();
        let limits = limits.map(|(key, limit)| (key.to_owned(), limit.into()));
        json!({
            ENTITY: parts.collect::<Map<_, Value>>(),
            LIMITS: limits.collect::<Map<_, Value>>(),
        })
    });
    let groups = image.configured(ResourceKind::Group);
    let groups = groups.map(|id| (id.to_owned(), json!(image.configs(ResourceKind::Group, id))));
    json!({
        "groups": groups.collect::<Map<_, _>>(),
        "brokers": image.configs(ResourceKind::Broker, ""),
        "quotas": quotas.collect::<Vec<_>>(),
        "acls": acls::to_json(image),
        "users": users::to_json(shard),
        "mirrors": mirrors::to_json(image),
        "pushes": push::to_json(shard),
    })
}

/// Restores everything that [`to_json`] saves, except for push subscriptions, which have to wait for their
/// groups. Entries that this version of Klamm refuses are logged and skipped.
pub(super) async fn restore(recovery: &Rc<Recovery>, saved: &Value) -> Result<(), ErrorCode> {
    restore_configs(recovery, saved).await?;
    restore_quotas(recovery, &saved["quotas"]).await?;
    mirrors::restore(recovery, &saved["mirrors"]).await?;
    users::restore(recovery, &saved["users"]).await?;
    acls::restore(recovery, &saved["acls"]).await
}

/// Restores the cluster-wide broker settings and the settings of groups.
async fn restore_configs(recovery: &Rc<Recovery>, saved: &Value) -> Result<(), ErrorCode> {
    let resource = |kind: ResourceKind, name: &str, configs: &Value| {
        let configs = configs.as_object().into_iter().flatten();
        let configs = configs.map(|(key, value)| (key.clone(), value.as_str().map(str::to_owned)));
        AlterResource {
            kind: kind as i8,
            name: name.to_owned(),
            changes: configs.collect(),
        }
    };
    let groups = saved["groups"].as_object().into_iter().flatten();
    let brokers = resource(ResourceKind::Broker, "", &saved["brokers"]);
    // The new cluster may lack the racks for the relay. That must not cost it the other defaults.
    if saved["brokers"].get(RELAY_SETTING).is_some() {
        let mut others = brokers.clone();
        others.changes.retain(|(key, _)| key != RELAY_SETTING);
        replace_configs(recovery, &[others]).await?;
    }
    let mut resources = vec![brokers];
    resources.extend(groups.map(|(id, configs)| resource(ResourceKind::Group, id, configs)));
    replace_configs(recovery, &resources).await
}

async fn replace_configs(
    recovery: &Rc<Recovery>,
    resources: &[AlterResource<(String, Option<String>)>],
) -> Result<(), ErrorCode> {
    let altered = controller::change(&recovery.controller, |decider| {
        decider.alter_configs(resources, false)
    });
    for refusal in altered
        .await?
        .into_iter()
        .filter_map(|(_, _, outcome)| outcome.err())
    {
        tracing::warn!(%refusal, "a setting could not be restored");
    }
    Ok(())
}

async fn restore_quotas(recovery: &Rc<Recovery>, saved: &Value) -> Result<(), ErrorCode> {
    let quotas = saved.as_array().into_iter().flatten();
    let quotas: Vec<_> = quotas.map(parse_quota).collect();
    let altered = controller::change(&recovery.controller, |decider| {
        decider.alter_client_quotas(&quotas, false)
    });
    for refusal in altered
        .await?
        .into_iter()
        .filter_map(|(_, outcome)| outcome.err())
    {
        tracing::warn!(%refusal, "a quota could not be restored");
    }
    Ok(())
}

fn parse_quota(saved: &Value) -> QuotaAlteration {
    let parts = saved[ENTITY].as_object().into_iter().flatten();
    let entity = parts.map(|(kind, name)| (kind.clone(), name.as_str().map(str::to_owned)));
    let limits = saved[LIMITS].as_object().into_iter().flatten();
    let ops = limits.map(|(key, value)| QuotaOp {
        key: key.clone(),
        value: value.as_f64(),
    });
    QuotaAlteration {
        entity: entity.collect::<EntityParts>(),
        ops: ops.collect(),
    }
}
