//! Which requests may overlap with others of their connection.

use klamm_data_plane::net::order::{Order, Pipeline};
use klamm_protocol::ApiKey;

/// The place of a request among the others of its connection.
pub(super) fn order_of(api: ApiKey) -> Order {
    match api {
        ApiKey::Produce => Order::Pipelined(Pipeline::Records),
        ApiKey::OffsetCommit => Order::Pipelined(Pipeline::Offsets),
        // A fetch that waits for records must not delay a producer on the same connection.
        ApiKey::Fetch => Order::Passable,
        // Its acknowledgements take effect before its handler returns.
        ApiKey::ShareFetch => Order::Passable,
        _ => Order::Alone,
    }
}
