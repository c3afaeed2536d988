//! Runs one part of a load. It takes orders from standard input, and reports on standard output.
//! When its input ends, the part ends, and deletes the topic if it created one.

use std::time::Duration;

use serde_json::{Value, json};

use super::protocol::{FORMAT, Order, Report, Task};
use crate::bench::limits;
use crate::bench::load::{Load, Run};
use crate::bench::outcome::{Outcome, parse};
use crate::bench::payload::Payload;
use crate::bench::plan::Plan;
use crate::bench::progress::POLL_INTERVAL;
use crate::bench::share::Share;
use crate::bench::topic::Topic;
use crate::clock;
use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::error::CliError;
use crate::files;
use crate::interrupt::Interrupt;
use crate::lines::{LineEvent, Lines};
use crate::output::{Output, Printer};

/// `klamm bench part`.
pub(in crate::bench) fn part() -> Result<(), CliError> {
    let mut leader = Leader {
        lines: Lines::of(None)?,
        printer: Printer::new(Output::Json),
    };
    leader.say(&Report::Hello {
        format: FORMAT.to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        boot: files::boot(),
    })?;
    let Err(error) = follow_orders(&mut leader) else {
        return Ok(());
    };
    let why = error.to_string();
    let code = error.code();
    leader.say(&Report::Failed { why, code })
}

/// The process that started this one.
struct Leader {
    lines: Lines,
    printer: Printer,
}

impl Leader {
    fn say(&mut self, report: &Report) -> Result<(), CliError> {
        self.printer.say(&json!(report), "")
    }

    /// The next order; `None` if the leader has ended. [`Order::Clock`] is answered here at once.
    fn next(&mut self) -> Result<Option<Order>, CliError> {
        loop {
            match self.lines.next(Duration::from_secs(3_600))? {
                LineEvent::Nothing => {}
                LineEvent::End => return Ok(None),
                LineEvent::Line(line) => match order(&line)? {
                    Order::Clock => self.say(&Report::Clock {
                        unix_us: clock::unix_us(),
                    })?,
                    order => return Ok(Some(order)),
                },
            }
        }
    }
}

fn order(line: &[u8]) -> Result<Order, CliError> {
    let value: Value = serde_json::from_slice(line).map_err(|error| refused(error.to_string()))?;
    parse(&value).map_err(refused)
}

fn refused(why: String) -> CliError {
    let what = "an order".to_owned();
    CliError::Refused { what, why }
}

fn follow_orders(leader: &mut Leader) -> Result<(), CliError> {
    let Some(Order::Plan(task)) = leader.next()? else {
        return Ok(());
    };
    let Task {
        plan,
        properties,
        timeout,
        source,
    } = *task;
    let cluster = Cluster::connect(&Connection::from_properties(properties, timeout))?;
    let payload = plan.messages(source.as_ref())?;
    drop(source);
    leader.say(&Report::Ready)?;
    let mut order = leader.next()?;
    let mut made = None;
    if order == Some(Order::Topic) {
        let topic = made.insert(Topic::prepare(&plan, &cluster)?);
        let told = leader.say(&Report::Topic {
            topic: topic.name.clone(),
            ends: topic.ends.clone(),
        });
        order = told.and_then(|()| leader.next()).unwrap_or(None);
    }
    let done = match order {
        Some(Order::Clients {
            run,
            topic,
            ends,
            producers,
            consumers,
        }) => {
            let share = Share {
                producers,
                consumers,
            };
            let topic = Topic::known(topic, ends);
            Work {
                plan: &plan,
                cluster: &cluster,
                payload: &payload,
            }
            .take_part(leader, &topic, share, run)
        }
        _ => Ok(()),
    };
    if let Some(topic) = made {
        topic.clean_up(&cluster);
    }
    done
}

struct Work<'a> {
    plan: &'a Plan,
    cluster: &'a Cluster,
    payload: &'a Payload,
}

impl Work<'_> {
    fn take_part(
        &self,
        leader: &mut Leader,
        topic: &Topic,
        share: Share,
        run: u64,
    ) -> Result<(), CliError> {
        let brokers = self.cluster.metadata.brokers().len() as u64;
        limits::raise_open_files(share.clients(), brokers)?;
        let load = Load::prepare(self.plan, self.cluster, topic, share, run, None)?;
        leader.say(&Report::Ready)?;
        let Some(Order::Begin { at_unix_us }) = leader.next()? else {
            return Ok(());
        };
        let outcome = Box::new(self.measure(leader, &load, at_unix_us)?);
        leader.say(&Report::Outcome { outcome })?;
        // The other parts need the topic until the leader closes the input.
        while leader.next()?.is_some() {}
        Ok(())
    }

    fn measure(
        &self,
        leader: &mut Leader,
        load: &Load<'_>,
        at_unix_us: u64,
    ) -> Result<Outcome, CliError> {
        let interrupt = Interrupt::catch()?;
        files::ask_for_precise_timers();
        let now = clock::now();
        let now_us = clock::unix_us();
        let until = at_unix_us.checked_sub(now_us).ok_or_else(|| {
            let late_ms = (now_us - at_unix_us) / 1_000;
            refused(format!("the order to begin came {late_ms} ms too late"))
        })?;
        let origin = now + Duration::from_micros(until);
        let follow = |run: &Run| {
            let followed = follow(leader, run, &interrupt);
            if !matches!(followed, Ok(Order::End)) {
                interrupt.request();
            }
            followed.map(drop)
        };
        let (outcome, followed) = load.run(self.payload, origin, &interrupt, follow);
        followed.map(|()| outcome)
    }
}

/// Reports the running totals until the leader ends the load or closes the input.
fn follow(leader: &mut Leader, run: &Run, interrupt: &Interrupt) -> Result<Order, CliError> {
    loop {
        match leader.lines.next(POLL_INTERVAL)? {
            LineEvent::Nothing => {}
            LineEvent::End => return Ok(Order::Stop),
            LineEvent::Line(line) => match order(&line)? {
                Order::Stop => interrupt.request(),
                Order::End => return Ok(Order::End),
                // Only its name: a plan contains passwords.
                other => {
                    let order = json!(other);
                    return Err(refused(format!("unexpected order {}", order["do"])));
                }
            },
        }
        leader.say(&Report::Totals(run.totals()))?;
    }
}
