//! The results of the demo: what clients noticed.

use std::time::Duration;

use serde_json::{Value, json};

use super::deliveries::Deliveries;
use super::script::Script;
use crate::bench::AcknowledgedMessage;
use crate::error::CliError;
use crate::output::{Column, Printer};

const COLUMNS: &[Column] = &[("WHAT CLIENTS SAW", "what"), ("", "value")];

/// The results.
#[derive(Debug)]
pub(super) struct Results {
    sent: u64,
    acknowledged: u64,
    received: u64,
    received_again: u64,
    lost: u64,
    /// The longest time without an acknowledgement, first for the partitions that the killed broker
    /// led, then for the others.
    pauses: [Option<Duration>; 2],
    /// 99th percentile of the latency before the kill, until the broker has caught up, and after
    /// that.
    p99s: [Option<Duration>; 3],
    /// Time from the restart of the killed broker until it has caught up.
    caught_up_after: Option<Duration>,
}

impl Results {
    pub(super) fn of(sent: u64, script: &Script, deliveries: &Deliveries) -> Self {
        let acknowledged = deliveries.acknowledgements();
        let led: &[i32] = match &script.killed {
            Some((_, victim)) => &victim.led,
            None => &[],
        };
        let pause = |of_led: bool| {
            let mut partitions: Vec<_> = acknowledged
                .iter()
                .map(|message| message.partition)
                .collect();
            partitions.sort_unstable();
            partitions.dedup();
            let selected = partitions
                .iter()
                .filter(|partition| led.contains(partition) == of_led);
            selected
                .filter_map(|partition| longest_pause(&acknowledged, *partition))
                .max()
        };
        let caught_up_after = script.caught_up.zip(script.started);
        Self {
            sent,
            acknowledged: acknowledged.len() as u64,
            received: deliveries.arrived(),
            received_again: deliveries.arrived_again(),
            lost: deliveries.lost(),
            pauses: [pause(true), pause(false)],
            p99s: p99s(&acknowledged, script),
            caught_up_after: caught_up_after.map(|(caught_up, started)| caught_up - started),
        }
    }

    pub(super) fn print(&self, printer: &mut Printer) -> Result<(), CliError> {
        printer.rows(COLUMNS, &self.rows(), "")
    }

    fn rows(&self) -> Vec<Value> {
        let row = |what: &str, value: String| json!({"what": what, "value": value});
        let [of_led, of_others] = self.pauses;
        let [before, during, after] = self.p99s;
        vec![
            row("messages sent", self.sent.to_string()),
            row("acknowledged", self.acknowledged.to_string()),
            row("acknowledged and lost", self.lost.to_string()),
            row("received", self.received.to_string()),
            row("received twice", self.received_again.to_string()),
            row(
                "longest pause of a partition led by the killed broker",
                ms(of_led),
            ),
            row("longest pause of another partition", ms(of_others)),
            row(
                "p99 latency, due to acknowledged, before the kill",
                ms(before),
            ),
            row(
                "p99 latency from the kill until the broker has caught up",
                ms(during),
            ),
            row("p99 latency after that", ms(after)),
            row(
                "time from the broker's restart until it has caught up",
                ms(self.caught_up_after),
            ),
        ]
    }

    /// # Errors
    /// Messages were lost, or never acknowledged.
    pub(super) fn verdict(&self) -> Result<(), CliError> {
        let partly = |failed, total, what| {
            Err(CliError::Partly {
                failed,
                total,
                what,
            })
        };
        match self.sent.saturating_sub(self.acknowledged) {
            _ if self.lost > 0 => partly(
                self.lost,
                self.acknowledged,
                "acknowledged messages were lost",
            ),
            0 => Ok(()),
            failed => partly(failed, self.sent, "messages were not acknowledged"),
        }
    }
}

fn ms(duration: Option<Duration>) -> String {
    duration.map_or("-".to_owned(), |duration| {
        format!("{:.1} ms", duration.as_secs_f64() * 1e3)
    })
}

/// The longest time between two acknowledgements of a partition.
fn longest_pause(acknowledged: &[AcknowledgedMessage], partition: i32) -> Option<Duration> {
    let messages = acknowledged
        .iter()
        .filter(|message| message.partition == partition);
    let times: Vec<_> = messages.map(|message| message.at).collect();
    let pauses = times.windows(2).map(|pair| pair[1].saturating_sub(pair[0]));
    pauses.max()
}

/// The 99th percentiles of three groups of messages: those acknowledged before the kill, the others
/// that were due before the broker had caught up, and those that were due later.
fn p99s(acknowledged: &[AcknowledgedMessage], script: &Script) -> [Option<Duration>; 3] {
    let killed = script.killed.as_ref().map_or(Duration::MAX, |(at, _)| *at);
    let caught_up = script.caught_up.unwrap_or(Duration::MAX);
    let mut groups = [Vec::new(), Vec::new(), Vec::new()];
    for message in acknowledged {
        let due = message.at.saturating_sub(message.took);
        let group = match () {
            () if message.at < killed => 0,
            () if due < caught_up => 1,
            () => 2,
        };
        groups[group].push(message.took);
    }
    groups.map(p99)
}

fn p99(mut durations: Vec<Duration>) -> Option<Duration> {
    durations.sort_unstable();
    let rank = (durations.len() * 99).div_ceil(100);
    durations.get(rank.saturating_sub(1)).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::Observer as _;
    use crate::demo::script::tests::victim;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// One message per millisecond, alternating between two partitions. Partition 0 is unavailable
    /// from 1,000 to 1,500.
    fn results() -> Results {
        let deliveries = Deliveries::default();
        for sequence in 0..4_000 {
            let partition = i32::from(sequence % 2 == 1);
            let due = ms(sequence);
            let at = match (partition, sequence) {
                (0, 1_000..1_500) => ms(1_500),
                _ => due + ms(1),
            };
            let took = at - due;
            let message = AcknowledgedMessage {
                sequence,
                partition,
                at,
                took,
            };
            deliveries.acknowledged(message);
            deliveries.received(sequence);
        }
        let mut script = Script::of(ms(4_000));
        script.killed(ms(1_000), victim(&[0]));
        script.started(ms(2_000));
        script.caught_up(ms(2_300));
        Results::of(4_000, &script, &deliveries)
    }

    #[test]
    fn pauses_are_measured_for_each_partition() {
        // Message 998 was acknowledged at 999.
        assert_eq!(results().pauses, [Some(ms(501)), Some(ms(2))]);
    }

    #[test]
    fn latencies_before_during_and_after_the_failure_are_separate() {
        assert_eq!(results().p99s, [Some(ms(1)), Some(ms(474)), Some(ms(1))]);
        assert_eq!(results().caught_up_after, Some(ms(300)));
    }

    #[test]
    fn lost_and_unacknowledged_messages_determine_the_verdict() {
        let mut results = results();
        assert!(results.verdict().is_ok());
        results.sent += 2;
        assert!(results.verdict().is_err());
        results.sent -= 2;
        results.lost = 1;
        assert_eq!(
            results.verdict().expect_err("lost").to_string(),
            "1 of 4000 acknowledged messages were lost"
        );
    }
}
