//! Requests about the archive, its tables and recoveries.

use std::collections::BTreeMap;
use std::rc::Rc;

use http_body_util::{BodyExt, Limited};
use hyper::StatusCode;
use klamm_archive::Archiver;
use klamm_archive::job::JobStartError;
use klamm_archive::table::{self, redriving};
use klamm_archive::{status, verification};
use klamm_model::{Timestamp, TopicId};
use klamm_table::{Engine, FirehoseImport};
use serde_json::Value;

use super::Subject;
use super::routes::{Answer, Body, JSON, answer, text};
use crate::broker::Broker;
use crate::recovery::{self, DeletedTopicSelector, Order};

/// Returns the state of one kind of job: of its last run, or of the run with a number.
pub(super) type StateOf = fn(&Broker, Option<u64>) -> Value;

pub(super) const RECOVERY: StateOf = |broker, number| recovery::state(&broker.recovery, number);
pub(super) const VERIFICATION: StateOf =
    |broker, number| broker.archiver.verification.state(number);
pub(super) const REDRIVING: StateOf = |broker, number| broker.archiver.redriving.state(number);

/// The largest body of a request. Descriptions of streams have a few kilobytes.
const BODY_BYTES_MAX: usize = 1 << 20;

/// `GET /archive`: the archive status of the partitions that this broker leads.
pub(super) async fn show(subject: &Subject) -> Answer {
    let found = subject
        .data_plane
        .ask(|broker| async move { status::take(&broker.archiver).await });
    match found.await {
        Some(status) => answer(StatusCode::OK, JSON, format!("{status}\n")),
        None => stopping(),
    }
}

/// `POST /recovery`: starts the recovery that the query describes, and does not wait for it.
pub(super) async fn recover(subject: &Subject, query: &str) -> Answer {
    let Some(order) = order(query) else {
        return text(
            StatusCode::BAD_REQUEST,
            "use no parameters, ?trial=true, ?fresh=true, ?keep_disks=true (with &accept_loss=true), ?deleted=true (with &topic=NAME for one name), or ?topic=NAME (with \
             &id=ID or &at=MILLISECONDS for one of several)\n",
        );
    };
    let begun = subject
        .data_plane
        .ask(move |broker| async move { recovery::begin(&broker.recovery, order) });
    job_response(begun.await)
}

/// Parses the query of `POST /recovery`; `None` if it is invalid: a typing error must not start a
/// recovery.
fn order(query: &str) -> Option<Order> {
    let mut given = BTreeMap::new();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=')?;
        given.insert(name, value);
    }
    let mut flag = |name| match given.remove(name) {
        None | Some("false") => Some(false),
        Some("true") => Some(true),
        Some(_) => None,
    };
    let (dry_run, is_fresh, is_list) = (flag("trial")?, flag("fresh")?, flag("deleted")?);
    if flag("keep_disks")? {
        let accepts_loss = flag("accept_loss")?;
        let is_alone = !dry_run && !is_fresh && !is_list && given.is_empty();
        return is_alone.then_some(Order::KeepDisks { accepts_loss });
    }
    let topic = given.remove("topic").map(str::to_owned);
    let id = given.remove("id");
    let at = given.remove("at");
    let is_of_topic = id.is_some() || at.is_some();
    let order = match (topic, dry_run, is_fresh, is_list) {
        (None, dry_run, false, false) if !is_of_topic => Order::Cluster { dry_run },
        (None, false, true, false) if !is_of_topic => Order::StartFresh,
        (topic, false, false, true) if !is_of_topic => Order::ListDeleted { topic },
        (Some(topic), false, false, false) => Order::Undelete(DeletedTopicSelector {
            topic,
            id: id.map(|id| TopicId::parse(id).ok_or(())).transpose().ok()?,
            at: at.map(str::parse).transpose().ok()?.map(Timestamp),
        }),
        _ => return None,
    };
    given.is_empty().then_some(order)
}

/// `POST /archive/verification?topic=orders`: starts to verify a topic's archive.
pub(super) async fn verify(subject: &Subject, query: &str) -> Answer {
    begin(subject, query, verification::begin).await
}

/// `POST /tables/redriving?topic=orders`: starts to retry records that could not become rows.
pub(super) async fn redrive(subject: &Subject, query: &str) -> Answer {
    begin(subject, query, redriving::begin).await
}

/// Starts a job for a topic, and does not wait for it.
async fn begin(
    subject: &Subject,
    query: &str,
    begin: fn(&Rc<Archiver>, String) -> Result<Value, JobStartError>,
) -> Answer {
    let Some(topic) = query.strip_prefix("topic=").map(str::to_owned) else {
        return text(StatusCode::BAD_REQUEST, "name the topic with ?topic=NAME\n");
    };
    let begun = subject.data_plane.ask(move |broker| async move {
        match broker.shard.image().topic(&topic) {
            Some(_) => begin(&broker.archiver, topic),
            None => Err(JobStartError::NoTopic(topic)),
        }
    });
    job_response(begun.await)
}

/// The state of a job: of its last run, or of the run in `?job=NUMBER`.
pub(super) async fn state(subject: &Subject, state: StateOf, query: &str) -> Answer {
    let number = match query.strip_prefix("job=").map(str::parse) {
        Some(Err(_)) => return text(StatusCode::BAD_REQUEST, "?job= must be a number\n"),
        Some(Ok(number)) => Some(number),
        None => None,
    };
    let asked = subject
        .data_plane
        .ask(move |broker| async move { state(&broker, number) });
    state_response(asked.await)
}

fn job_response(begun: Option<Result<Value, JobStartError>>) -> Answer {
    match begun {
        Some(Err(reason)) => {
            let status = match reason {
                JobStartError::NotController => StatusCode::MISDIRECTED_REQUEST,
                JobStartError::NoTopic(_) => StatusCode::NOT_FOUND,
                JobStartError::UnderWay => StatusCode::CONFLICT,
            };
            text(status, format!("{reason}\n"))
        }
        Some(Ok(state)) => state_response(Some(state)),
        None => stopping(),
    }
}

pub(super) fn state_response(state: Option<Value>) -> Answer {
    match state {
        Some(state) => answer(StatusCode::OK, JSON, format!("{state}\n")),
        None => stopping(),
    }
}

/// `GET /tables/<topic>?engine=athena`: the table's definition for a query engine. `&errors=true`
/// selects the table of the topic's errors.
pub(super) async fn define(subject: &Subject, topic: &str, query: &str) -> Answer {
    let value = |name: &str| {
        let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        pairs.find(|(key, _)| *key == name).map(|(_, value)| value)
    };
    let Some(engine) = value("engine").and_then(Engine::parse) else {
        return text(
            StatusCode::BAD_REQUEST,
            "?engine= must be one of athena, cloudformation, duckdb, glue, trino\n",
        );
    };
    let is_of_errors = value("errors") == Some("true");
    let topic = topic.to_owned();
    let defined = subject.data_plane.ask(move |broker| async move {
        table::definition(&broker.archiver, &topic, engine, is_of_errors).await
    });
    match defined.await {
        Some(Ok(definition)) => text(StatusCode::OK, format!("{}\n", definition.trim_end())),
        Some(Err(error)) => {
            let status = match error.is_of_the_topic() {
                true => StatusCode::NOT_FOUND,
                false => StatusCode::SERVICE_UNAVAILABLE,
            };
            text(status, format!("{error}\n"))
        }
        None => stopping(),
    }
}

/// `POST /tables/firehose`: the settings of a topic that replaces a Firehose stream.
pub(super) async fn import(body: Body) -> Answer {
    let Ok(body) = Limited::new(body, BODY_BYTES_MAX).collect().await else {
        return text(
            StatusCode::BAD_REQUEST,
            "the request body is too long or incomplete\n",
        );
    };
    match FirehoseImport::read(&String::from_utf8_lossy(&body.to_bytes()), None) {
        Ok(import) => text(StatusCode::OK, import.to_string()),
        Err(error) => text(StatusCode::BAD_REQUEST, format!("{error}\n")),
    }
}

fn stopping() -> Answer {
    text(
        StatusCode::SERVICE_UNAVAILABLE,
        "the broker is not serving requests at the moment\n",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovery_orders_with_unknown_or_conflicting_parameters_are_refused() {
        assert!(matches!(order(""), Some(Order::Cluster { dry_run: false })));
        assert!(matches!(
            order("trial=true"),
            Some(Order::Cluster { dry_run: true })
        ));
        assert!(matches!(order("fresh=true"), Some(Order::StartFresh)));
        let listed = order("deleted=true&topic=a");
        assert!(matches!(
            listed,
            Some(Order::ListDeleted { topic: Some(_) })
        ));
        let id = "q6urq6urq6urq6urq6urqw";
        let Some(Order::Undelete(one)) = order(&format!("topic=a&id={id}")) else {
            panic!("not an order to restore a topic");
        };
        assert_eq!(one.id, TopicId::parse(id));
        let Some(Order::Undelete(one)) = order("topic=a&at=1700000000000") else {
            panic!("not an order to restore a topic");
        };
        assert_eq!(one.at, Some(Timestamp(1_700_000_000_000)));
        for query in [
            "topics=a",
            "trial",
            "trial=yes",
            "keep_disks=true&trial=true",
            "accept_loss=true",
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
