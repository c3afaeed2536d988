//! Consumer groups and share groups on one broker. The clients send plain requests: they keep to the
//! intervals that the broker names, and would otherwise take the CPU that is measured.

mod share;

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io::{Error, Result};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, FindCoordinatorRequest, GroupId, TopicName,
};
use kafka_protocol::protocol::StrBytes;

use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::contestant::{Contestant, Setting};
use crate::latency::{self, Client, Load};
use crate::statistics::median;
use crate::{admin, machine};

const TOPIC: &str = "of-groups";
/// Two for each of eleven members.
const PARTITIONS: i32 = 22;
const GROUP_SIZE: usize = 10;
const JOINS: usize = 5;
const CROWD: usize = 10_000;
const RATE: u64 = 1_000;
const MEASURED: Duration = Duration::from_secs(20);
const PATIENCE: Duration = Duration::from_secs(120);
/// The errors of a coordinator that is not ready yet.
const NOT_READY: [i16; 3] = [14, 15, 16];

type Figures = Vec<(String, f64)>;

/// Returns the name and value of each result.
pub(crate) fn run(
    contestant: Contestant,
    setting: &Setting,
) -> std::result::Result<Figures, String> {
    let mut broker = Cluster::single(contestant, setting)?;
    broker.run(0)?;
    admin::create_topic(&broker, TOPIC, PARTITIONS, &[])?;
    let mut figures = share::run(contestant, &broker).map_err(|error| error.to_string())?;
    figures.push(joins(&broker).map_err(|error| error.to_string())?);
    // Last, because its members stay until their sessions expire.
    figures.extend(crowd(&broker).map_err(|error| error.to_string())?);
    Ok(figures)
}

/// The time from a member's first heartbeat until it has its share of a stable group's partitions.
fn joins(broker: &Cluster) -> Result<(String, f64)> {
    let mut times = Vec::new();
    for round in 0..JOINS {
        let mut members = Members::connect(broker)?;
        (0..GROUP_SIZE).for_each(|_| members.add(&format!("joined-{round}")));
        members.run_until(|members| {
            members.iter().map(|member| member.owned).sum::<usize>() == PARTITIONS as usize
                && members.iter().all(|member| member.owned >= 2)
        })?;
        // The new member comes at another point of the others' intervals each time.
        let later = Instant::now() + Duration::from_millis(2_000 + 1_130 * round as u64);
        members.run_for(later)?;
        let begun = Instant::now();
        members.add(&format!("joined-{round}"));
        members.run_until(|members| members[GROUP_SIZE].owned == 2)?;
        times.push(begun.elapsed().as_secs_f64() * 1e3);
    }
    Ok((
        format!("a member joins {GROUP_SIZE} others: until it has its partitions, ms"),
        median(&times),
    ))
}

/// What many members cost the broker, and its other clients.
fn crowd(broker: &Cluster) -> Result<Figures> {
    let load = Load::single(Client::Librdkafka, RATE, "small");
    admin::create_topic(broker, &load.topic, crate::contestant::PARTITIONS, &[])
        .map_err(Error::other)?;
    let p99 = |name: &str| {
        latency::run(broker, &load, MEASURED)
            .map(|run| run.percentiles(name, &[99.0]))
            .map_err(Error::other)
    };
    p99("warm-up")?;
    let mut figures = p99(&format!("{RATE}/s alone"))?;
    let mut members = Members::connect(broker)?;
    (0..CROWD).for_each(|number| members.add(&format!("crowd-{}", number / GROUP_SIZE)));
    members.run_until(|members| members.iter().rev().all(|member| member.owned >= 2))?;
    members.run_for(Instant::now() + MEASURED / 2)?;
    let cpu_time = || machine::cpu_time(broker.pid()).map_err(Error::other);
    let before = cpu_time()?;
    members.run_for(Instant::now() + MEASURED)?;
    let share = (cpu_time()? - before).div_duration_f64(MEASURED);
    figures.push((format!("{CROWD} members: % of a core"), share * 100.0));
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let beating = scope.spawn(|| {
            // The members would be on other machines.
            machine::yield_to_others().map_err(Error::other)?;
            members.run_until(|_| is_over.load(Ordering::Relaxed))
        });
        let beside = p99(&format!("{RATE}/s beside {CROWD} members"));
        is_over.store(true, Ordering::Relaxed);
        beating.join().expect("members do not panic")?;
        figures.extend(beside?);
        Ok(figures)
    })
}

/// Members of consumer groups that share one connection.
struct Members {
    connection: Connection,
    all: Vec<Member>,
    /// When each one sends its next heartbeat.
    due: BinaryHeap<Reverse<(Instant, usize)>>,
}

struct Member {
    next: ConsumerGroupHeartbeatRequest,
    /// The number of its partitions.
    owned: usize,
}

impl Members {
    fn connect(broker: &Cluster) -> Result<Self> {
        Ok(Self {
            connection: coordinator(broker)?,
            all: Vec::new(),
            due: BinaryHeap::new(),
        })
    }

    fn add(&mut self, group: &str) {
        let next = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text(group)))
            .with_member_id(text(&format!("member-{}", self.all.len())))
            .with_rebalance_timeout_ms(300_000)
            .with_subscribed_topic_names(Some(vec![TopicName(text(TOPIC))]))
            .with_topic_partitions(Some(Vec::new()));
        self.due.push(Reverse((Instant::now(), self.all.len())));
        self.all.push(Member { next, owned: 0 });
    }

    fn run_until(&mut self, is_reached: impl Fn(&[Member]) -> bool) -> Result<()> {
        let end = Instant::now() + PATIENCE;
        while !is_reached(&self.all) {
            if Instant::now() > end {
                return Err(Error::other("the members have not got their partitions"));
            }
            self.beat()?;
        }
        Ok(())
    }

    fn run_for(&mut self, end: Instant) -> Result<()> {
        while self.due.peek().is_some_and(|Reverse((due, _))| *due < end) {
            self.beat()?;
        }
        std::thread::sleep(end.saturating_duration_since(Instant::now()));
        Ok(())
    }

    /// Sends the next heartbeat. Like real clients, a member confirms a new assignment at once.
    fn beat(&mut self) -> Result<()> {
        let Reverse((due, place)) = self.due.pop().expect("there are members");
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        let member = &mut self.all[place];
        let response = self.connection.call(1, &member.next)?;
        let mut pause = Duration::from_millis(response.heartbeat_interval_ms.unsigned_abs().into());
        match response.error_code {
            0 => {
                member.next = ConsumerGroupHeartbeatRequest::default()
                    .with_group_id(member.next.group_id.clone())
                    .with_member_id(member.next.member_id.clone())
                    .with_member_epoch(response.member_epoch);
            }
            code if NOT_READY.contains(&code) => pause = Duration::from_millis(100),
            code => return Err(Error::other(format!("a heartbeat has error {code}"))),
        }
        if let Some(assignment) = response.assignment {
            let topics = assignment.topic_partitions.into_iter();
            let topics: Vec<_> = topics
                .map(|topic| {
                    TopicPartitions::default()
                        .with_topic_id(topic.topic_id)
                        .with_partitions(topic.partitions)
                })
                .collect();
            member.owned = topics.iter().map(|topic| topic.partitions.len()).sum();
            member.next.topic_partitions = Some(topics);
            pause = Duration::ZERO;
        }
        self.due.push(Reverse((Instant::now() + pause, place)));
        Ok(())
    }
}

/// A connection to the only broker. Asking for a coordinator makes it create the topic of groups.
fn coordinator(broker: &Cluster) -> Result<Connection> {
    let mut connection = Connection::open(&broker.address())?;
    connection.call(3, &FindCoordinatorRequest::default().with_key(text("any")))?;
    Ok(connection)
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
