//! The messages that brokers exchange about MQTT clients. A request is a list of queries, and its answer is a list
//! of reports, both in JSON. Brokers of different versions exchange them, so never rename or remove a field.

use klamm_data_plane::clock::Clock;
use serde::{Deserialize, Serialize};

use super::unreleased::UnreleasedMessages;
use super::visits::{ClientHistory, Micros, VisitTime};

/// Identifies a session. The key includes the user, so that one user cannot close another user's connection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct ClientKey {
    pub(super) user: String,
    pub(super) client_id: String,
}

/// Whether a new connection continues the client's session, or discards it (MQTT's Clean Start).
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

/// The answer to a query. A broker never waits before it answers, because one slow client would delay all other
/// queries in the request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Report {
    /// Whether the old connection still has messages or a will to write. Then the query has to be repeated.
    pub(super) is_closing: bool,
    /// The age of [`ClientHistory::complete_since`].
    pub(super) memory_age: Micros,
    /// How long ago the client's last visit to the broker began.
    pub(super) visit_age: Option<Micros>,
    /// The session that the broker hands over. The broker keeps no copy.
    pub(super) session: Option<UnreleasedMessages>,
}

impl Report {
    /// Converts the report's ages to times on this broker's clock. The report was made at an unknown time between
    /// `asked_at` and `answered_at`, so a visit's time is a range, and `complete_since` gets the later, safer
    /// bound.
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
