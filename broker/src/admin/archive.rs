//! Requests about the archive, its tables and recoveries.

use std::rc::Rc;

use hyper::StatusCode;
use klamm_admin_api::job::{ErasureRequest, RebuildRequest};
use klamm_admin_api::table::Sample;
use klamm_admin_api::to_json;
use klamm_archive::Archiver;
use klamm_archive::erasure::{self, Selection};
use klamm_archive::job::JobStartError;
use klamm_archive::table::iceberg::rebuilding;
use klamm_archive::table::{self, DefinitionRequest, proposing, redriving};
use klamm_archive::{status, verification};
use klamm_data_plane::shard::Shard;
use klamm_http::Parameters;
use klamm_lake::Side;
use klamm_model::{Timestamp, TopicId};
use klamm_recovery::{DeletedTopicSelector, IfOwnerRuns, Order};
use klamm_table::{Engine, FirehoseImport, Purpose};
use serde_json::Value;

use super::call::{Call, Failure, Outcome, json, malformed, text};
use crate::broker::Broker;

/// Returns the state of one kind of job: of its last run, or of the run with a number.
pub(super) type StateOf = fn(&Broker, Option<u64>) -> Value;

pub(super) const RECOVERY: StateOf =
    |broker, number| klamm_recovery::state(&broker.recovery, number);
pub(super) const VERIFICATION: StateOf =
    |broker, number| broker.archiver.verification.state(number);
pub(super) const REDRIVING: StateOf = |broker, number| broker.archiver.redriving.state(number);
pub(super) const ERASURE: StateOf = |broker, number| broker.archiver.erasure.state(number);
pub(super) const REBUILD: StateOf = |broker, number| broker.archiver.rebuild.state(number);

/// The largest body with keys to erase.
const ERASURE_BYTES_MAX: usize = 16 << 20;
/// The largest body of other requests. Descriptions of streams have a few kilobytes.
const BODY_BYTES_MAX: usize = 1 << 20;

/// `GET /archive`: the archive status of the partitions that this broker leads.
pub(super) async fn show(call: Call<'_>) -> Outcome {
    let status = call.ask(async |broker| status::take(&broker.archiver).await);
    Ok(json(&status.await?))
}

/// `POST /recovery`: starts the recovery that the query describes, and does not wait for it.
pub(super) async fn recover(mut call: Call<'_>) -> Outcome {
    const USAGE: &str = "use no parameters, ?force=true, ?trial=true, ?fresh=true, ?keep_disks=true (with \
        &accept_loss=true and &force=true), ?deleted=true (with &topic=NAME for one name), or ?topic=NAME (with \
        &id=ID or &at=MILLISECONDS for one of several)";
    call.refuse_body().await?;
    let order = order(call.query).ok_or_else(|| malformed(USAGE))?;
    let begun = call.ask(async move |broker| klamm_recovery::begin(&broker.recovery, order));
    job_response(begun.await?)
}

/// Parses the query of `POST /recovery`; `None` if it is invalid: a typing error must not start a
/// recovery.
fn order(query: &str) -> Option<Order> {
    let mut given = Some(Parameters::literal(query)).filter(Parameters::have_values)?;
    let mut flag = |name| given.flag(name).ok();
    let dry_run = flag("trial")?;
    let is_fresh = flag("fresh")?;
    let is_list = flag("deleted")?;
    let is_forced = flag("force")?;
    let if_owner_runs = match is_forced {
        true if dry_run || is_fresh || is_list => return None,
        true => IfOwnerRuns::Force,
        false => IfOwnerRuns::Refuse,
    };
    if flag("keep_disks")? {
        let accepts_loss = flag("accept_loss")?;
        let is_alone = !dry_run && !is_fresh && !is_list && given.end().is_ok();
        return is_alone.then_some(Order::KeepDisks {
            accepts_loss,
            if_owner_runs,
        });
    }
    let [topic, id, at] = ["topic", "id", "at"].map(|name| given.text(name));
    let is_of_topic = id.is_some() || at.is_some();
    let order = match (topic, dry_run, is_fresh, is_list) {
        (None, dry_run, false, false) if !is_of_topic => Order::Cluster {
            dry_run,
            if_owner_runs,
        },
        (None, false, true, false) if !is_of_topic => Order::StartFresh,
        (topic, false, false, true) if !is_of_topic => Order::ListDeleted { topic },
        (Some(topic), false, false, false) if !is_forced => Order::Undelete(DeletedTopicSelector {
            topic,
            id: id
                .map(|id| TopicId::parse(&id).ok_or(()))
                .transpose()
                .ok()?,
            at: at.map(|at| at.parse()).transpose().ok()?.map(Timestamp),
        }),
        _ => return None,
    };
    given.end().is_ok().then_some(order)
}

/// `POST /archive/verification?topic=orders`: starts to verify a topic's archive.
pub(super) async fn verify(call: Call<'_>) -> Outcome {
    begin(call, verification::begin).await
}

/// `POST /tables/redriving?topic=orders`: starts to retry records that could not become rows.
pub(super) async fn redrive(call: Call<'_>) -> Outcome {
    begin(call, redriving::begin).await
}

/// `POST /iceberg/rebuild`: starts to make the rows of a topic's Iceberg tables again.
pub(super) async fn rebuild(mut call: Call<'_>) -> Outcome {
    call.refuse_query()?;
    let body = call.read_body(BODY_BYTES_MAX).await?;
    let request: RebuildRequest = serde_json::from_slice(&body).map_err(malformed)?;
    let days = rebuilding::days_of(&request).map_err(malformed)?;
    let begun = call.ask(async move |broker| rebuilding::begin(&broker.archiver, request, days));
    job_response(begun.await?)
}

/// `POST /archive/erasure`: starts a step of erasing records. The keys are in the body, which is not logged.
pub(super) async fn erase(mut call: Call<'_>) -> Outcome {
    call.refuse_query()?;
    let body = call.read_body(ERASURE_BYTES_MAX).await?;
    // The parser's message could quote a key.
    let request: ErasureRequest = serde_json::from_slice(&body).map_err(|_| {
        malformed("the body must be a JSON object with topic, step, and keys or offsets")
    })?;
    let selection = Selection::of(&request).map_err(malformed)?;
    let begun =
        call.ask(async move |broker| erasure::begin(&broker.archiver, request, selection).await);
    job_response(begun.await?)
}

/// `POST /table-proposals/<topic>`: the settings of a table for the records in the body.
pub(super) async fn propose(mut call: Call<'_>) -> Outcome {
    let sample: Sample =
        serde_json::from_slice(&call.read_body(Sample::BYTES_MAX).await?).map_err(malformed)?;
    let records = proposing::records_of(&sample)
        .ok_or_else(|| malformed("keys and values have to be in Base64"))?;
    let topic = call.name.clone();
    let purpose = if sample.current {
        Purpose::Current
    } else {
        Purpose::History
    };
    let schema = sample.schema;
    let proposed = call.ask(async move |broker| match schema {
        Some(schema) => proposing::evolve(&broker.archiver, schema, records).await,
        None => proposing::propose(&broker.archiver, &topic, records, purpose).await,
    });
    let proposal = proposed.await?.map_err(|error| match error {
        table::TableError::NameTaken(_) => Failure::new(StatusCode::CONFLICT, error),
        table::TableError::NoEvolution(_) => malformed(error),
        _ => Failure::new(StatusCode::SERVICE_UNAVAILABLE, error),
    })?;
    Ok(json(&to_json(&proposal)))
}

/// Starts a job for a topic, and does not wait for it.
async fn begin(
    mut call: Call<'_>,
    begin: fn(&Rc<Archiver>, String) -> Result<Value, JobStartError>,
) -> Outcome {
    let topic = call.only_topic().await?;
    let begun = call.ask(
        async move |broker| match broker.shard.image().topic(&topic) {
            Some(_) => begin(&broker.archiver, topic),
            None => Err(JobStartError::NoTopic(topic)),
        },
    );
    job_response(begun.await?)
}

/// The state of a job: of its last run, or of the run in `?job=NUMBER`.
pub(super) async fn state(call: Call<'_>, state: StateOf) -> Outcome {
    let number = call.query.strip_prefix("job=").map(str::parse).transpose();
    let number = number.map_err(|_| malformed("?job= must be a number"))?;
    let state = call.ask(async move |broker| state(&broker, number));
    Ok(json(&state.await?))
}

pub(super) fn job_response(begun: Result<Value, JobStartError>) -> Outcome {
    begun.map(|state| json(&state)).map_err(|reason| {
        let status = match reason {
            JobStartError::NotController => StatusCode::MISDIRECTED_REQUEST,
            JobStartError::NoTopic(_) => StatusCode::NOT_FOUND,
            JobStartError::UnderWay => StatusCode::CONFLICT,
        };
        Failure::new(status, reason)
    })
}

/// `GET /tables/<topic>?engine=athena`: the table's definition for a query engine. `&errors=true`
/// selects the table of the topic's errors, `&current=true` its current table, and `&latest=true` adds a view of each key's latest row.
pub(super) async fn define(call: Call<'_>) -> Outcome {
    const USAGE: &str =
        "?engine= must be one of athena, cloudformation, duckdb, glue, spark, trino";
    let given = Parameters::literal(call.query);
    let Some(engine) = given.first("engine").and_then(Engine::parse) else {
        return Err(malformed(USAGE));
    };
    let is_set = |name| given.first(name) == Some("true");
    let side = if is_set("errors") {
        Side::Errors
    } else if is_set("current") {
        Side::Current
    } else {
        Side::Rows
    };
    let has_latest = is_set("latest");
    let topic = call.name.clone();
    let origin = call.origin.clone();
    let defined = call.ask(async move |broker| {
        let catalog_url = format!(
            "{}/iceberg",
            origin.unwrap_or_else(|| admin_url(&broker.shard))
        );
        let wanted = DefinitionRequest {
            engine,
            side,
            has_latest,
            catalog_url,
        };
        table::definition(&broker.archiver, &topic, wanted).await
    });
    match defined.await? {
        Ok(definition) => Ok(text(StatusCode::OK, format!("{}\n", definition.trim_end()))),
        Err(error) if error.is_of_the_topic() => Err(Failure::new(StatusCode::NOT_FOUND, error)),
        Err(error) => Err(Failure::new(StatusCode::SERVICE_UNAVAILABLE, error)),
    }
}

/// `POST /tables/firehose`: the settings of a topic that replaces a Firehose stream.
pub(super) async fn import(mut call: Call<'_>) -> Outcome {
    let body = call.read_body(BODY_BYTES_MAX).await?;
    let import = FirehoseImport::read(&String::from_utf8_lossy(&body), None).map_err(malformed)?;
    Ok(text(StatusCode::OK, import.to_string()))
}

/// The URL of the admin port, for a client that has reached the broker at another port.
fn admin_url(shard: &Shard) -> String {
    let Some(admin) = shard.config().admin.clone() else {
        return "http://ADMIN-PORT".to_owned();
    };
    let host = match admin.host.as_str() {
        "" | "0.0.0.0" | "::" => shard.advertised(0).host.to_string(),
        host => host.to_owned(),
    };
    let scheme = if admin.tls.is_some() { "https" } else { "http" };
    match host.contains(':') {
        true => format!("{scheme}://[{host}]:{}", admin.port),
        false => format!("{scheme}://{host}:{}", admin.port),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovery_orders_with_unknown_or_conflicting_parameters_are_refused() {
        assert!(matches!(
            order(""),
            Some(Order::Cluster {
                dry_run: false,
                if_owner_runs: IfOwnerRuns::Refuse
            })
        ));
        assert!(matches!(
            order("trial=true"),
            Some(Order::Cluster { dry_run: true, .. })
        ));
        assert!(matches!(order("fresh=true"), Some(Order::StartFresh)));
        let listed = order("deleted=true&topic=a");
        assert!(matches!(
            listed,
            Some(Order::ListDeleted { topic: Some(_) })
        ));
        let id = "q6urq6urq6urq6urq6urqw";
        let Some(Order::Undelete(undeletion)) = order(&format!("topic=a&id={id}")) else {
            panic!("not an order to restore a topic");
        };
        assert_eq!(undeletion.id, TopicId::parse(id));
        let Some(Order::Undelete(undeletion)) = order("topic=a&at=1700000000000") else {
            panic!("not an order to restore a topic");
        };
        assert_eq!(undeletion.at, Some(Timestamp(1_700_000_000_000)));
        for query in [
            "topics=a",
            "trial",
            "trial=yes",
            "keep_disks=true&trial=true",
            "accept_loss=true",
            "force=true&trial=true",
            "force=true&topic=a",
            "trial=true&fresh=true",
            "fresh=true&topic=a",
            "id=q6urq6urq6urq6urq6urqw",
            "topic=a&id=a",
            "topic=a&at=yesterday",
            "topic=a&trial=true",
        ] {
            assert!(order(query).is_none(), "{query}");
        }
    }
}
