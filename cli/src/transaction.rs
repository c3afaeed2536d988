//! `klamm transaction`: finds and aborts transactions that hold up consumers.

mod hanging;

use std::collections::BTreeMap;
use std::time::Duration;

use clap::{Args, Subcommand};
use klamm_coordinator::transactions::TRANSACTIONS_TOPIC;
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::describe_transactions_request::DescribeTransactionsRequest;
use klamm_protocol::messages::describe_transactions_response::TransactionState;
use klamm_protocol::messages::find_coordinator_request::FindCoordinatorRequest;
use klamm_protocol::messages::init_producer_id_request::InitProducerIdRequest;
use klamm_protocol::messages::list_transactions_request::ListTransactionsRequest;
use klamm_protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};
use klamm_protocol::messages::{TopicName, TransactionalId, text_of};
use serde::Serialize;
use serde_json::json;

use crate::clock::{self, Deadline};
use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::error::{CliError, PARTLY};
use crate::output::{Printer, TypedColumn, cell, note, printable};
use crate::wire::{ConnectBroker, WireClient, check, only};

/// `klamm transaction`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Transaction {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    action: Action,
}

const EXAMPLES: &str = "Examples:\n  \
    klamm transaction list\n  \
    klamm transaction abort billing-1\n  \
    klamm transaction find-hanging\n  \
    klamm transaction abort-hanging orders --partition 0 --start-offset 4711";

#[derive(Debug, Subcommand)]
enum Action {
    /// Lists the open transactions, oldest first.
    List,
    /// Aborts a producer's open transaction in all its partitions. The producer is fenced, and has to be restarted.
    Abort {
        /// The producer's transactional.id
        transactional_id: String,
    },
    /// Finds transactions that are open in a partition, but unknown to their coordinator.
    FindHanging(hanging::Find),
    /// Aborts a transaction that find-hanging reports, in one partition.
    AbortHanging(hanging::Abort),
}

/// The state of a transaction whose result is not decided yet.
const ONGOING: &str = "Ongoing";
/// The states in which some partition may still lack the transaction's end marker.
const OPEN_STATES: [&str; 4] = [
    ONGOING,
    "PrepareCommit",
    "PrepareAbort",
    "PrepareEpochFence",
];
/// The key type of a transactional id in FindCoordinator.
const TRANSACTION_KEY: i8 = 1;
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A transaction as its coordinator knows it.
#[derive(Serialize)]
struct OpenTransaction {
    transactional_id: String,
    producer_id: i64,
    state: String,
    seconds: i64,
    timeout_seconds: i32,
    /// The partitions of each topic.
    topics: BTreeMap<String, Vec<i32>>,
}

const COLUMNS: &[TypedColumn<OpenTransaction>] = &[
    ("TRANSACTIONAL ID", |open| cell(&open.transactional_id)),
    ("PRODUCER", |open| cell(open.producer_id)),
    ("STATE", |open| cell(&open.state)),
    ("AGE (S)", |open| cell(open.seconds)),
    ("TIMEOUT (S)", |open| cell(open.timeout_seconds)),
    ("TOPICS", |open| cell(Vec::from_iter(open.topics.keys()))),
];

impl Transaction {
    pub(crate) fn run(self, connect: ConnectBroker) -> Result<(), CliError> {
        let cluster = Cluster::connect(&self.connection)?;
        let client = &mut WireClient::new(&cluster, &self.connection, connect)?;
        let printer = &mut Printer::new(self.connection.output);
        match self.action {
            Action::List => list(client, printer),
            Action::Abort { transactional_id } => abort(client, &transactional_id, printer),
            Action::FindHanging(find) => find.run(client, printer),
            Action::AbortHanging(abort) => abort.run(client, printer),
        }
    }
}

fn list(client: &mut WireClient<'_>, printer: &mut Printer) -> Result<(), CliError> {
    let brokers = client.broker_ids();
    let mut open = Vec::new();
    let mut failed = 0;
    for broker in &brokers {
        match coordinated_by(client, *broker) {
            Ok(transactions) => open.extend(transactions),
            Err(error) => {
                note(&error.to_string());
                failed += 1;
            }
        }
    }
    open.sort_by_key(|transaction| std::cmp::Reverse(transaction.seconds));
    let completeness = match failed {
        0 => check_coordinators_are_online(client),
        _ => Err(CliError::Partly {
            failed,
            total: brokers.len() as u64,
            what: "brokers have not listed their transactions",
        }),
    };
    let none = match completeness {
        Ok(()) => "there are no open transactions that this client may see",
        Err(_) => "no open transaction was found",
    };
    printer.rows(COLUMNS, &open, none)?;
    completeness
}

/// No broker lists the transactions of a coordinator whose partition has no leader.
fn check_coordinators_are_online(client: &mut WireClient<'_>) -> Result<(), CliError> {
    // Asked by name, because the list of all topics silently leaves out those that the user may not describe.
    let named =
        MetadataRequestTopic::default().with_name(Some(TopicName(text_of(TRANSACTIONS_TOPIC))));
    let request = MetadataRequest::default()
        .with_topics(Some(vec![named]))
        .with_allow_auto_topic_creation(false);
    let topic = only(TRANSACTIONS_TOPIC, client.call_any(&request)?.topics)?;
    match ErrorCode::from_code(topic.error_code) {
        // The first transactional producer creates the topic.
        Some(ErrorCode::UnknownTopicOrPartition) => return Ok(()),
        Some(ErrorCode::TopicAuthorizationFailed) => {
            let text = format!(
                "cannot check whether all coordinators are online: that needs Describe on the topic {TRANSACTIONS_TOPIC}"
            );
            return Err(CliError::rejected(PARTLY, text));
        }
        _ => check(TRANSACTIONS_TOPIC, topic.error_code, None)?,
    }
    let asked_brokers = client.broker_ids();
    let partitions = topic.partitions;
    match partitions
        .iter()
        .filter(|partition| !asked_brokers.contains(&partition.leader_id.0))
        .count()
    {
        0 => Ok(()),
        offline => Err(CliError::Partly {
            failed: offline as u64,
            total: partitions.len() as u64,
            what: "partitions of __transaction_state have no leader, so their transactions are unknown",
        }),
    }
}

/// The open transactions for which a broker is the coordinator.
fn coordinated_by(
    client: &mut WireClient<'_>,
    broker: i32,
) -> Result<Vec<OpenTransaction>, CliError> {
    let subject = format!("transactions of broker {broker}");
    let listed = client.call(
        broker,
        &ListTransactionsRequest::default().with_state_filters(OPEN_STATES.map(text_of).into()),
    )?;
    check(&subject, listed.error_code, None)?;
    let ids = listed
        .transaction_states
        .into_iter()
        .map(|state| state.transactional_id);
    let described = client.call(
        broker,
        &DescribeTransactionsRequest::default().with_transactional_ids(ids.collect()),
    )?;
    let mut open = Vec::new();
    for state in described.transaction_states {
        check(&subject, state.error_code, None)?;
        // A transaction may have ended between the two requests.
        if OPEN_STATES.contains(&state.transaction_state.as_str()) {
            open.push(OpenTransaction {
                transactional_id: state.transactional_id.to_string(),
                producer_id: state.producer_id.0,
                state: state.transaction_state.to_string(),
                seconds: seconds_since(state.transaction_start_time_ms),
                timeout_seconds: state.transaction_timeout_ms / 1000,
                topics: state
                    .topics
                    .into_iter()
                    .map(|topic| (topic.topic.to_string(), topic.partitions))
                    .collect(),
            });
        }
    }
    Ok(open)
}

/// Registers as the producer's successor. The coordinator then fences the producer, and aborts its transaction.
fn abort(client: &mut WireClient<'_>, id: &str, printer: &mut Printer) -> Result<(), CliError> {
    let subject = format!("transactional id {}", printable(id));
    let found = client.call_any(
        &FindCoordinatorRequest::default()
            .with_key_type(TRANSACTION_KEY)
            .with_key(text_of(id)),
    )?;
    check(&subject, found.error_code, found.error_message.as_deref())?;
    let coordinator = found.node_id.0;

    // Look first: registering would create a misspelt id, and would fence an idle producer for nothing.
    let described = client.call(
        coordinator,
        &DescribeTransactionsRequest::default()
            .with_transactional_ids(vec![TransactionalId(text_of(id))]),
    )?;
    let state = only(&subject, described.transaction_states)?;
    check(&subject, state.error_code, None)?;
    let is_ongoing = state.transaction_state.as_str() == ONGOING;
    let sentence = if is_ongoing {
        check(&subject, fence(client, coordinator, state)?, None)?;
        // The producer may have committed at the last moment, so this does not claim an abort.
        format!("{subject}: the producer is fenced, and whatever it had not committed is aborted")
    } else {
        format!(
            "{subject}: there is nothing to abort in the state {}",
            printable(&state.transaction_state)
        )
    };
    printer.say(
        &json!({"transactional_id": id, "fenced": is_ongoing}),
        &sentence,
    )
}

/// Returns the coordinator's last error code.
fn fence(
    client: &mut WireClient<'_>,
    coordinator: i32,
    state: TransactionState,
) -> Result<i16, CliError> {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(state.transactional_id))
        .with_transaction_timeout_ms(state.transaction_timeout_ms);
    let deadline = Deadline::after(client.cluster.timeout());
    loop {
        // The coordinator answers with this code until all partitions have the abort marker.
        let code = client.call(coordinator, &request)?.error_code;
        if code != ErrorCode::ConcurrentTransactions.code() || deadline.has_passed() {
            return Ok(code);
        }
        clock::sleep(RETRY_PAUSE);
    }
}

fn seconds_since(unix_ms: i64) -> i64 {
    clock::timestamp().0.saturating_sub(unix_ms).max(0) / 1000
}
