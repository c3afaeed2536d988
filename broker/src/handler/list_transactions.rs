//! ListTransactions: the transactional ids that this broker coordinates (KIP-664).

use klamm_coordinator::transactions::{Listing, TransactionState as State};
use klamm_metadata::acl::{Operation, Resource};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::list_transactions_request::ListTransactionsRequest;
use klamm_protocol::messages::list_transactions_response::{
    ListTransactionsResponse, TransactionState,
};
use klamm_protocol::messages::{ProducerId, StrBytes, TransactionalId, text_of};
use regex::Regex;

use crate::handler::call::Call;

pub(crate) fn handle(call: Call, request: &ListTransactionsRequest) {
    let response = ListTransactionsResponse::default();
    let Ok(filter) = Filter::new(request, call.broker.shard.clock.wall().millis()) else {
        let error = ErrorCode::InvalidRegularExpression;
        return call.reply(response.with_error_code(error.code()));
    };
    let transactions = &call.broker.coordinators.transactions;
    let read = transactions.read_all(|coordinator| {
        let listings = coordinator.list();
        listings
            .filter(|listing| filter.matches(listing))
            .collect::<Vec<_>>()
    });
    let found = match read {
        Ok(found) => found.into_iter().flatten(),
        Err(error) => return call.reply(response.with_error_code(error.code())),
    };
    let shown = found.filter(|listing| {
        let id = Resource::transactional_id(&listing.transactional_id);
        call.rights.shows(Operation::Describe, id)
    });
    let states = shown.map(|listing| {
        TransactionState::default()
            .with_transactional_id(TransactionalId(text_of(&listing.transactional_id)))
            .with_producer_id(ProducerId(listing.producer_id.0))
            .with_transaction_state(text_of(listing.state.as_str()))
    });
    let states = states.collect();
    let response = response.with_unknown_state_filters(filter.unknown_states);
    call.reply(response.with_transaction_states(states));
}

/// Compiles a pattern that has to match the whole text.
fn whole(pattern: &str) -> Result<Regex, regex::Error> {
    // Otherwise a pattern such as `a)|(b` would become valid.
    Regex::new(pattern)?;
    Regex::new(&format!("^(?:{pattern})$"))
}

/// The conditions of a request. An empty list matches everything.
struct Filter<'a> {
    request: &'a ListTransactionsRequest,
    states: Vec<State>,
    unknown_states: Vec<StrBytes>,
    pattern: Option<Regex>,
    now_ms: i64,
}

impl<'a> Filter<'a> {
    fn new(request: &'a ListTransactionsRequest, now_ms: i64) -> Result<Self, regex::Error> {
        let state_of = |name: &StrBytes| {
            let mut states = State::ALL.into_iter();
            states.find(|state| state.as_str() == name.as_str())
        };
        let names = &request.state_filters;
        let unknown = names.iter().filter(|name| state_of(name).is_none());
        let pattern = request.transactional_id_pattern.as_deref();
        let pattern = pattern.filter(|pattern| !pattern.is_empty());
        Ok(Self {
            request,
            states: names.iter().filter_map(state_of).collect(),
            unknown_states: unknown.cloned().collect(),
            pattern: pattern.map(whole).transpose()?,
            now_ms,
        })
    }

    fn matches(&self, listing: &Listing) -> bool {
        let producers = &self.request.producer_id_filters;
        let has_state =
            self.request.state_filters.is_empty() || self.states.contains(&listing.state);
        let has_producer =
            producers.is_empty() || producers.contains(&ProducerId(listing.producer_id.0));
        let has_name = self
            .pattern
            .as_ref()
            .is_none_or(|pattern| pattern.is_match(&listing.transactional_id));
        has_state && has_producer && has_name && self.is_long_enough(listing)
    }

    /// An id without a transaction counts as one that takes forever, as in Kafka.
    fn is_long_enough(&self, listing: &Listing) -> bool {
        let duration_ms = listing
            .started
            .map(|started| self.now_ms - started.millis());
        duration_ms.is_none_or(|duration_ms| duration_ms > self.request.duration_filter)
    }
}
