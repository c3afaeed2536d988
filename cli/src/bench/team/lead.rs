//! Leads a load of several processes, step by step. All processes finish a step before the next one
//! begins.

use std::time::{Duration, Instant};

use klamm_model::wording::counted;

use super::clocks::{self, Clock, ClockSample};
use super::launch::Member;
use super::links::Links;
use super::protocol::{FORMAT, Order, Report, Task};
use crate::bench::outcome::Outcome;
use crate::bench::plan::Plan;
use crate::bench::progress::{POLL_INTERVAL, Progress};
use crate::bench::share::Share;
use crate::bench::stamp;
use crate::bench::totals::{EndDetector, Totals};
use crate::clock::{self, Deadline};
use crate::connection::Connection;
use crate::error::CliError;
use crate::files;
use crate::interrupt::Interrupt;

/// Longest time to connect to a host, or to download a container image.
const START_LIMIT: Duration = Duration::from_secs(120);
/// Longest time for any other step, in addition to the time for the cluster's answers.
const STEP_LIMIT: Duration = Duration::from_secs(30);
/// Number of times that each part is asked for its clock.
const CLOCK_ROUNDS: usize = 16;
/// Delay between the order to begin and the first message, so that every part has received the
/// order.
const START: Duration = Duration::from_secs(1);
/// Limit for the file of messages. It is sent to the parts as one line, and they do not accept
/// longer ones.
const SOURCE_BYTES_MAX: usize = 45 << 20;

/// Runs the load with these parts. Returns their combined result, and whether Ctrl-C ended it
/// early.
///
/// # Errors
/// A part cannot be started, or fails. The others end then, too.
pub(in crate::bench) fn lead(
    plan: &Plan,
    connection: &Connection,
    members: Vec<Member>,
) -> Result<(Outcome, bool), CliError> {
    let parts = members.len() as u64;
    let clients = Clients::of(plan, parts)?;
    let task = task(plan, connection)?;
    let interrupt = Interrupt::catch()?;
    let mut leader = Leader {
        links: Links::start(members)?,
        interrupt,
        limit: STEP_LIMIT + connection.timeout * 2,
    };
    let clocks = leader.greet_parts()?;
    leader.links.send_to_all(&Order::Plan(Box::new(task)));
    leader.await_reports(&leader.step("it got no answer from the cluster"), ready)?;
    leader.assign_clients(clients)?;
    let origin = leader.begin(&clocks);
    let interrupted = leader.follow(plan, origin)?;
    let mut outcome = leader.merge_outcomes()?;
    outcome.clocks = clocks::report(&leader.links.names(), &clocks);
    Ok((outcome, interrupted))
}

/// Number of clients in all parts together.
#[derive(Clone, Copy)]
struct Clients {
    producers: u64,
    consumers: u64,
}

impl Clients {
    fn of(plan: &Plan, parts: u64) -> Result<Self, CliError> {
        let clients = Self {
            producers: plan.producers.map_or(parts, u64::from),
            consumers: plan.consumers.map_or(parts, u64::from),
        };
        if clients.producers + clients.consumers < parts {
            return Err(CliError::Usage(format!(
                "{} and {} are too few for {parts} processes",
                counted(clients.producers, "producer"),
                counted(clients.consumers, "consumer")
            )));
        }
        Ok(clients)
    }
}

fn task(plan: &Plan, connection: &Connection) -> Result<Task, CliError> {
    let source = plan.source()?;
    if let Some(source) = source
        .as_ref()
        .filter(|source| source.bytes.len() > SOURCE_BYTES_MAX)
    {
        return Err(CliError::Refused {
            what: source.path.clone(),
            why: "with several processes, the file of messages is limited to 45 MiB".to_owned(),
        });
    }
    Ok(Task {
        plan: plan.clone(),
        properties: connection.property_pairs()?,
        timeout: connection.timeout,
        source,
    })
}

fn ready(report: Report) -> Option<()> {
    matches!(report, Report::Ready).then_some(())
}

/// A step that every part has to finish before any part continues.
struct Step {
    what: &'static str,
    limit: Duration,
    can_be_interrupted: bool,
}

impl Step {
    fn too_late(&self) -> String {
        format!("{} within {} s", self.what, self.limit.as_secs())
    }
}

struct Leader {
    links: Links,
    interrupt: Interrupt,
    /// Longest time for a step that sends requests to the cluster.
    limit: Duration,
}

impl Leader {
    /// Waits until each part has sent a report that `wanted` accepts. Returns one value for each
    /// part.
    fn await_reports<T>(
        &mut self,
        step: &Step,
        wanted: impl Fn(Report) -> Option<T>,
    ) -> Result<Vec<T>, CliError> {
        let deadline = Deadline::after(step.limit);
        let mut found: Vec<Option<T>> = (0..self.links.len()).map(|_| None).collect();
        while let Some(missing) = found.iter().position(Option::is_none) {
            if step.can_be_interrupted {
                self.check_interrupt()?;
            }
            if deadline.has_passed() {
                return Err(self.links.failed(missing, step.too_late()));
            }
            if let Some((part, report)) = self.links.next(POLL_INTERVAL)? {
                found[part] = wanted(report).or(found[part].take());
            }
        }
        Ok(found.into_iter().flatten().collect())
    }

    /// Like [`Self::await_reports`], but for one part, while the others have nothing to report.
    fn await_report<T>(
        &mut self,
        part: usize,
        step: &Step,
        wanted: impl Fn(Report) -> Option<T>,
    ) -> Result<T, CliError> {
        let deadline = Deadline::after(step.limit);
        loop {
            self.check_interrupt()?;
            if deadline.has_passed() {
                return Err(self.links.failed(part, step.too_late()));
            }
            let received = self
                .links
                .next(POLL_INTERVAL)?
                .filter(|(from, _)| *from == part);
            if let Some(found) = received.and_then(|(_, report)| wanted(report)) {
                return Ok(found);
            }
        }
    }

    fn check_interrupt(&self) -> Result<(), CliError> {
        match self.interrupt.is_requested() {
            true => Err(CliError::Interrupted("nothing was measured yet".to_owned())),
            false => Ok(()),
        }
    }

    fn step(&self, what: &'static str) -> Step {
        Step {
            what,
            limit: self.limit,
            can_be_interrupted: true,
        }
    }

    /// Waits until all parts have started, and compares their clocks with that of this machine.
    fn greet_parts(&mut self) -> Result<Vec<Clock>, CliError> {
        let hello = |report| match report {
            Report::Hello {
                format,
                version,
                boot,
            } => Some((format, version, boot)),
            _ => None,
        };
        let step = Step {
            limit: START_LIMIT,
            ..self.step("it does not answer")
        };
        let hellos = self.await_reports(&step, hello)?;
        let own = files::boot();
        let mut clocks = Vec::new();
        for (part, (format, version, boot)) in hellos.into_iter().enumerate() {
            if format != FORMAT {
                let why =
                    format!("it runs klamm {version}, which is not compatible with this version");
                return Err(self.links.failed(part, why));
            }
            let reading = match boot.is_some() && boot == own {
                true => ClockSample::SAME,
                false => self.read_clock(part)?,
            };
            clocks.push(Clock { boot, reading });
        }
        clocks::share_readings(&mut clocks);
        Ok(clocks)
    }

    fn read_clock(&mut self, part: usize) -> Result<ClockSample, CliError> {
        let time = |report| match report {
            Report::Clock { unix_us } => Some(unix_us),
            _ => None,
        };
        let mut best: Option<ClockSample> = None;
        for _ in 0..CLOCK_ROUNDS {
            let sent_us = clock::unix_us();
            self.links.send(part, &Order::Clock);
            let remote_us =
                self.await_report(part, &self.step("it did not report its time"), time)?;
            let reading = ClockSample::of(sent_us, remote_us, clock::unix_us());
            best = Some(best.map_or(reading, |best| best.or(reading)));
        }
        Ok(best.expect("CLOCK_ROUNDS is not zero"))
    }

    /// Has the first part create the topic, and assigns clients to each part.
    fn assign_clients(&mut self, clients: Clients) -> Result<(), CliError> {
        self.links.send(0, &Order::Topic);
        let topic = |report| match report {
            Report::Topic { topic, ends } => Some((topic, ends)),
            _ => None,
        };
        let step = self.step("the topic was not ready");
        let (topic, ends) = self.await_report(0, &step, topic)?;
        let parts = self.links.len() as u64;
        // Any more consumers than partitions would have nothing to do.
        let consumers = clients.consumers.min(ends.len() as u64);
        let run = stamp::new_run();
        for part in 0..parts {
            let share = Share::new(part, parts, clients.producers, consumers);
            let order = Order::Clients {
                run,
                topic: topic.clone(),
                ends: ends.clone(),
                producers: share.producers,
                consumers: share.consumers,
            };
            self.links.send(usize::try_from(part).unwrap_or(0), &order);
        }
        self.await_reports(&self.step("its clients were not ready"), ready)?;
        Ok(())
    }

    /// Tells all parts when the first message is due. Returns that time by this machine's clock.
    fn begin(&mut self, clocks: &[Clock]) -> Instant {
        let now_us = i64::try_from(clock::unix_us()).unwrap_or(i64::MAX);
        let start_us = i64::try_from(START.as_micros()).unwrap_or(i64::MAX);
        let origin = clock::now() + START;
        for (part, clock) in clocks.iter().enumerate() {
            let theirs = now_us + start_us + clock.reading.correction_us();
            let at_unix_us = u64::try_from(theirs).unwrap_or(0);
            self.links.send(part, &Order::Begin { at_unix_us });
        }
        origin
    }

    /// Shows the combined progress until the load is over. Returns whether Ctrl-C ended it early.
    fn follow(&mut self, plan: &Plan, origin: Instant) -> Result<bool, CliError> {
        let mut progress = Progress::new(plan.schedule());
        let mut ending = EndDetector::new(plan.drain);
        // A part counts as sending until it reports something else.
        let unknown = Totals {
            sending: 1,
            ..Totals::default()
        };
        let mut last_report_at = vec![clock::now(); self.links.len()];
        let mut part_totals = vec![unknown; self.links.len()];
        let mut stopped = false;
        loop {
            if let Some((part, Report::Totals(totals))) = self.links.next(POLL_INTERVAL)? {
                let worst_us = part_totals[part].worst_us.max(totals.worst_us);
                part_totals[part] = Totals { worst_us, ..totals };
                last_report_at[part] = clock::now();
            }
            self.check_parts_respond(&last_report_at)?;
            let mut all = Totals::default();
            for totals in &mut part_totals {
                all.add(totals);
                totals.worst_us = 0;
            }
            all.at = clock::now().saturating_duration_since(origin);
            progress.show(&all);
            if ending.is_over(&all) {
                return Ok(stopped);
            }
            if self.interrupt.is_requested() && !stopped {
                stopped = true;
                self.links.send_to_all(&Order::Stop);
            }
        }
    }

    /// Fails if a part has not reported for too long. A host that loses its connection cannot say
    /// so.
    fn check_parts_respond(&self, last_report_at: &[Instant]) -> Result<(), CliError> {
        let now = clock::now();
        let silent = |at: &Instant| now.saturating_duration_since(*at) > STEP_LIMIT;
        match last_report_at.iter().position(silent) {
            Some(part) => Err(self.links.failed(part, "it no longer answers")),
            None => Ok(()),
        }
    }

    fn merge_outcomes(&mut self) -> Result<Outcome, CliError> {
        self.links.send_to_all(&Order::End);
        let outcome = |report| match report {
            Report::Outcome { outcome } => Some(*outcome),
            _ => None,
        };
        let step = Step {
            can_be_interrupted: false,
            ..self.step("it did not report its result")
        };
        let mut outcomes = self.await_reports(&step, outcome)?.into_iter();
        let mut sum = outcomes.next().expect("there is a part");
        outcomes.for_each(|outcome| sum.add_measured(&outcome));
        Ok(sum)
    }
}
