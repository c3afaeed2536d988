//! What brokers ask each other about MQTT clients. A request is a list of queries, and its answer a list of
//! reports, both in JSON. Brokers of different versions exchange them, so no field is renamed or removed.

use klamm_data_plane::clock::Clock;
use serde::{Deserialize, Serialize};

use super::unreleased::UnreleasedMessages;
use super::visits::{ClientHistory, Micros, VisitTime};

/// Whose session it is. It includes the user, so that nobody can end the connection of another.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct ClientKey {
    pub(super) user: String,
    pub(super) client_id: String,
}

/// What a new connection does with the client's session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Takeover {
    #[default]
    Continue,
    Discard,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Query {
    pub(super) client: ClientKey,
    /// `None` only asks for the last visit, and changes nothing.
    pub(super) takeover: Option<Takeover>,
}

/// The answer to a query. It is given at once, so that one client does not hold up the others in the list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Report {
    /// Whether the old connection still has messages or a will to write. Then the query has to be repeated.
    pub(super) is_closing: bool,
    /// For how long the broker has forgotten no visit that others may have missed.
    pub(super) memory_age: Micros,
    pub(super) visit_age: Option<Micros>,
    pub(super) session: Option<UnreleasedMessages>,
}

impl Report {
    /// Converts the ages of a report that was made between these times.
    pub(super) fn into_history(self, asked_at: Micros, answered_at: Micros) -> ClientHistory {
        ClientHistory {
            complete_since: answered_at.saturating_sub(self.memory_age),
            last_visit: self.visit_age.map(|age| VisitTime {
                earliest: asked_at.saturating_sub(age),
                latest: answered_at.saturating_sub(age),
            }),
            session: self.session,
        }
    }
}

pub(super) fn micros_now(clock: Clock) -> Micros {
    Micros::try_from(clock.now().since_start().as_micros()).unwrap_or(Micros::MAX)
}
