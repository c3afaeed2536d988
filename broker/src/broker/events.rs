//! Runs the shard's turns, and passes the events of partitions to the features.
//!
//! This is the only place that knows which feature handles which event. There is no `await` between
//! a turn and its events, so no task can run after only some features have handled them.

use std::rc::Rc;

use klamm_archive::worker;
use klamm_data_plane::shard::events::PartitionEvent;

use super::Broker;

/// Runs a turn whenever one is needed.
pub(crate) async fn run_turns(broker: Rc<Broker>) {
    let mut events = Vec::new();
    loop {
        broker.shard.turn_wanted().await;
        broker.shard.turn();
        broker.handle_events(&mut events);
    }
}

impl Broker {
    /// Passes all new events to the features. `events` is a buffer that is empty before and after.
    pub(crate) fn handle_events(&self, events: &mut Vec<PartitionEvent>) {
        self.shard.take_events(events);
        for event in events.drain(..) {
            self.handle(event);
        }
    }

    fn handle(&self, event: PartitionEvent) {
        match event {
            PartitionEvent::Opened(partition) => self.coordinators.partition_opened(&partition),
            PartitionEvent::Closed(partition) => {
                self.coordinators.partition_closed(&partition);
                self.archiver.forget(&partition);
            }
            PartitionEvent::Led(partition) => {
                self.coordinators.partition_led(&partition);
                worker::note_end(&self.archiver, &partition);
                self.mirrors.leadership_changed(&partition);
            }
            PartitionEvent::Lost(partition) => {
                self.coordinators.partition_lost(&partition);
                self.mirrors.leadership_changed(&partition);
            }
            PartitionEvent::CopyWanted(partition, from) => self.copies.begin(partition, from),
        }
    }
}
