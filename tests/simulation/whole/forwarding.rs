//! A simulation in which many clients send requests for the controller to another broker, which
//! forwards all of them over one connection.

use std::rc::Rc;
use std::time::Duration;

use super::clients::admin;
use super::world::World;

/// Time until all topics and leaders exist.
const BEGINNING: Duration = Duration::from_secs(5);

impl World {
    /// Returns how long it takes until one client has its response, and until `clients` have theirs.
    pub(super) async fn run_with_forwarded_requests(
        self: Rc<Self>,
        clients: usize,
    ) -> [Duration; 2] {
        self.begin_quietly(BEGINNING).await;
        // This opens the connection to the controller.
        admin::validate_topics(&self, 1).await;
        let one = admin::validate_topics(&self, 1).await;
        [one, admin::validate_topics(&self, clients).await]
    }
}
