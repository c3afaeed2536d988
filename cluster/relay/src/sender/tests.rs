//! Scripts for the sender. Times are in milliseconds.

use klamm_replication::frame::Sink;

use super::*;
use crate::{SectionKey, SectionNumber};

pub(super) const LIMITS: Limits = Limits {
    window: Duration::from_millis(250),
    timeout: Duration::from_secs(1),
    object_bytes_min: 100,
    buffer_bytes: 4_000,
};

pub(super) fn at(millis: u64) -> Instant {
    Instant::after_start(Duration::from_millis(millis))
}

/// Places whose ranges begin with the position of their section.
pub(super) fn places(count: usize) -> Vec<SectionPlace> {
    let place = |position| SectionPlace {
        range: position..position + 1,
        key: SectionKey([0; 32]),
    };
    (0..count as u64).map(place).collect()
}

fn describe(effect: &Effect) -> String {
    match effect {
        Effect::Write { object, sections } => {
            let sizes: Vec<_> = sections.iter().map(Frames::size_bytes).collect();
            format!("write {} {sizes:?}", object.0)
        }
        Effect::Delete(object) => format!("delete {}", object.0),
        Effect::Announce { to, pointer } => format!("announce #{} to {}", pointer.section.0, to.0),
        Effect::Send {
            to, section, cause, ..
        } => format!("send #{} to {} {}", section.0, to.0, cause.label()),
        Effect::Barrier(to) => format!("barrier {}", to.0),
        Effect::Delivered { bytes, .. } => format!("delivered {bytes}"),
        Effect::Suspended { to, .. } => format!("suspended {}", to.0),
        Effect::Resumed(to) => format!("resumed {}", to.0),
    }
}

struct Script(Sender);

impl Script {
    /// A sender whose lanes to brokers 2 and 3 have passed their probes. The next section is #1, the next object 2.
    fn working() -> Self {
        let mut script = Self(Sender::new(LIMITS));
        for (object, to) in [(0, 2), (1, 3)] {
            script.handle(0, Event::Connected(BrokerId(to)));
            assert_eq!(
                script.offer(0, to, 500),
                format!("write {object} [0], Connection")
            );
            assert_eq!(script.offer(0, to, 500), "Connection");
            assert_eq!(script.written(0, object), format!("announce #0 to {to}"));
            assert_eq!(
                script.read(0, to, 0),
                format!("delivered 0, delete {object}")
            );
        }
        script
    }

    fn offer(&mut self, now: u64, to: i32, size: usize) -> String {
        let mut effects = Vec::new();
        let write = |out: &mut FrameBuffer| out.put_slice(&vec![0; size]);
        let path = self
            .0
            .offer(at(now), BrokerId(to), size, write, &mut effects);
        Vec::from_iter(effects.iter().map(describe).chain([format!("{path:?}")])).join(", ")
    }

    fn handle(&mut self, now: u64, event: Event) -> String {
        let mut effects = Vec::new();
        self.0.handle(at(now), event, &mut effects);
        Vec::from_iter(effects.iter().map(describe)).join(", ")
    }

    fn tick(&mut self, now: u64) -> String {
        assert_eq!(self.0.next_deadline(), Some(at(now)));
        self.handle(now, Event::Tick)
    }

    fn written(&mut self, now: u64, object: u64) -> String {
        self.handle(
            now,
            Event::Written {
                object: ObjectNumber(object),
                result: Ok(places(2)),
            },
        )
    }

    fn not_written(&mut self, now: u64, object: u64) -> String {
        self.handle(
            now,
            Event::Written {
                object: ObjectNumber(object),
                result: Err("denied".to_owned()),
            },
        )
    }

    fn receipt(&mut self, now: u64, from: i32, section: u64, result: Result<(), String>) -> String {
        self.handle(
            now,
            Event::Receipt {
                from: BrokerId(from),
                section: SectionNumber(section),
                result,
            },
        )
    }

    fn read(&mut self, now: u64, from: i32, section: u64) -> String {
        self.receipt(now, from, section, Ok(()))
    }
}

#[test]
fn lanes_share_an_object_and_only_the_late_section_takes_the_connection() {
    let mut script = Script::working();
    for now in [0, 100] {
        assert_eq!(script.offer(now, 2, 100), "Lane");
        assert_eq!(script.offer(now, 3, 150), "Lane");
    }
    assert_eq!(script.tick(250), "write 2 [200, 300]");
    assert_eq!(script.written(300, 2), "announce #1 to 2, announce #1 to 3");
    assert_eq!(script.read(350, 2, 1), "delivered 200");
    assert_eq!(script.tick(1_000), "send #1 to 3 late, delete 2");
    assert_eq!(script.read(2_000, 3, 1), "");
    assert_eq!(script.0.next_deadline(), None);
    assert_eq!(script.0.memory_bytes(), 0);
}

#[test]
fn a_section_that_cannot_be_read_is_sent_at_once() {
    let mut script = Script::working();
    assert_eq!(script.offer(0, 2, 1_000), "write 2 [1000], Lane");
    script.written(50, 2);
    let damaged = Err("damaged".to_owned());
    assert_eq!(
        script.receipt(100, 2, 1, damaged),
        "send #1 to 2 read_failed, delete 2"
    );
}

#[test]
fn little_traffic_does_not_wait() {
    let mut script = Script::working();
    for now in [0, 200, 300, 500] {
        assert_eq!(script.offer(now, 2, 40), "Connection");
    }
    assert_eq!(script.offer(510, 2, 40), "Lane");
    assert_eq!(script.tick(760), "send #1 to 2 too_small, barrier 2");
    assert_eq!(script.offer(770, 2, 40), "Connection");
}

#[test]
fn a_producer_that_never_fills_a_window_waits_ever_more_rarely() {
    let mut script = Script::working();
    let mut now = 0;
    let mut waits = Vec::new();
    while now < 100_000 {
        now += 10;
        // The producer sends its next request only after an acknowledgement.
        if script.offer(now, 2, 60) == "Lane" {
            waits.push(now / 1_000);
            now += 250;
            script.tick(now);
        }
    }
    assert_eq!(waits, [0, 2, 6, 14, 31, 61, 91]);
}

#[test]
fn a_small_window_does_not_give_up_an_object_in_transit() {
    let mut script = Script::working();
    script.offer(0, 2, 1_000);
    assert_eq!(script.offer(10, 2, 1), "Lane");
    assert_eq!(script.tick(260), "send #2 to 2 too_small");
    assert_eq!(script.offer(270, 2, 1), "Lane");
}

#[test]
fn three_failures_suspend_a_lane_until_a_probe_as_large_as_its_load_arrives() {
    let mut script = Script::working();
    for size in [1_000, 1_000, 1_000, 10] {
        script.offer(0, 2, size);
    }
    assert_eq!(
        script.not_written(1, 2),
        "send #1 to 2 write_failed, delete 2"
    );
    script.not_written(1, 3);
    assert_eq!(
        script.not_written(1, 4),
        "send #3 to 2 write_failed, send #4 to 2 write_failed, barrier 2, suspended 2, delete 4"
    );
    assert_eq!(script.tick(250), "");
    assert_eq!(script.offer(10_000, 2, 500), "Connection");
    assert_eq!(script.offer(10_001, 2, 500), "write 5 [1000], Connection");
    assert_eq!(script.0.next_deadline(), Some(at(10_751)));
    assert_eq!(
        script.not_written(10_002, 5),
        "send #5 to 2 write_failed, delete 5"
    );
    assert_eq!(script.0.suspensions(at(20_000))[&BrokerId(2)], "denied");
    assert!(
        script.0.suspensions(at(30_000)).is_empty(),
        "no partition wants the lane"
    );
    assert_eq!(
        script.offer(30_000, 2, 500),
        "write 6 [500], Connection",
        "the load has become smaller"
    );
    script.written(30_050, 6);
    assert_eq!(
        script.read(30_100, 2, 6),
        "delivered 0, resumed 2, delete 6"
    );
    assert_eq!(script.offer(30_200, 2, 500), "Lane");
}

#[test]
fn a_flush_leaves_later_sections_in_transit() {
    let mut script = Script::working();
    script.offer(0, 2, 1_000);
    script.offer(20, 2, 1_000);
    let flush = Event::Flush(Flush {
        to: BrokerId(2),
        through: at(10),
    });
    assert_eq!(
        script.handle(30, flush),
        "send #1 to 2 route_changed, barrier 2"
    );
    assert_eq!(script.written(50, 2), "delete 2");
    assert_eq!(script.written(70, 3), "announce #2 to 2");
}

#[test]
fn a_full_buffer_sends_the_oldest_section_and_hanging_writes_are_limited() {
    let mut script = Script::working();
    for (now, to) in [(0, 3), (1, 2), (2, 2)] {
        script.offer(now, to, 1_000);
    }
    assert_eq!(
        script.offer(3, 2, 1_000),
        "write 5 [1000], send #1 to 3 buffer_full, Lane"
    );
    assert_eq!(script.offer(4, 3, 1_000), "send #2 to 3 buffer_full, Lane");
}

#[test]
fn a_new_connection_hears_nothing_of_the_old_sections() {
    let mut script = Script::working();
    script.offer(0, 2, 1_000);
    assert_eq!(script.handle(10, Event::Disconnected(BrokerId(2))), "");
    assert_eq!(script.offer(15, 2, 1_000), "Connection");
    script.handle(20, Event::Connected(BrokerId(2)));
    assert_eq!(script.written(50, 2), "delete 2");
}
