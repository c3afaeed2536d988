//! The load: an idempotent producer that sends at fixed times and records when each message was
//! acknowledged.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rdkafka::ClientConfig;
use rdkafka::client::ClientContext;
use rdkafka::message::Message as _;
use rdkafka::producer::{
    BaseRecord, DeliveryResult, Producer as _, ProducerContext, ThreadedProducer,
};

use crate::cluster::Brokers;
use crate::contestant::PARTITIONS;
use crate::latency::Schedule;

const SIZE_BYTES: usize = 200;
/// Size of the producer's queue. Large enough for an outage of several minutes, during which
/// messages stay due.
const QUEUED_MAX: &str = "1000000";
/// Longer than any run.
const LONGEST: Duration = Duration::from_secs(24 * 3600);
/// Time limit for the messages in flight at the end.
const FLUSH: Duration = Duration::from_secs(60);

/// An acknowledged message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct AcknowledgedMessage {
    pub(super) partition: i32,
    pub(super) sequence: u64,
    /// Time of the acknowledgement, since the first message was due.
    pub(super) at: Duration,
}

/// A running load.
pub(super) struct Sender {
    schedule: Schedule,
    stop: Arc<AtomicBool>,
    notes: Arc<Notes>,
    thread: JoinHandle<u64>,
}

/// The results of all messages.
pub(super) struct SendResults {
    pub(super) messages: u64,
    pub(super) acknowledged: Vec<AcknowledgedMessage>,
    pub(super) refused: u64,
}

impl Sender {
    pub(super) fn start(brokers: &dyn Brokers, topic: &str, rate: u64) -> Result<Self, String> {
        let schedule = Schedule::of(rate, LONGEST);
        let notes = Arc::new(Notes::new(schedule.origin));
        let producer = producer(brokers, Context(Arc::clone(&notes)))?;
        let stop = Arc::new(AtomicBool::new(false));
        let (topic, asked_to_stop) = (topic.to_owned(), Arc::clone(&stop));
        let thread = std::thread::spawn(move || send(&producer, &topic, schedule, &asked_to_stop));
        Ok(Self {
            schedule,
            stop,
            notes,
            thread,
        })
    }

    /// The time since the first message was due.
    pub(super) fn now(&self) -> Duration {
        Instant::now().saturating_duration_since(self.schedule.origin)
    }

    /// Whether every partition has acknowledged a message that was due after this moment.
    pub(super) fn all_acknowledge_since(&self, moment: Duration) -> bool {
        let notes = self.notes.acknowledged();
        let since = |acknowledged: &&AcknowledgedMessage| {
            self.schedule.due_after(acknowledged.sequence) > moment
        };
        // The newest acknowledgements are at the end. Those before the moment can be skipped.
        let recent = notes.iter().rev();
        let mut partitions: Vec<_> = recent
            .take_while(|acknowledged| acknowledged.at > moment)
            .filter(since)
            .map(|acknowledged| acknowledged.partition)
            .collect();
        partitions.sort_unstable();
        partitions.dedup();
        partitions.len() == PARTITIONS as usize
    }

    pub(super) fn stop(self) -> SendResults {
        self.stop.store(true, Ordering::Relaxed);
        let messages = self.thread.join().expect("it only sends");
        let acknowledged = std::mem::take(&mut *self.notes.acknowledged());
        SendResults {
            messages,
            acknowledged,
            refused: self.notes.refused.load(Ordering::Relaxed),
        }
    }
}

fn producer(brokers: &dyn Brokers, context: Context) -> Result<ThreadedProducer<Context>, String> {
    ClientConfig::new()
        .set("bootstrap.servers", brokers.addresses())
        .set("acks", "all")
        .set("enable.idempotence", "true")
        .set("linger.ms", "0")
        .set("queue.buffering.max.messages", QUEUED_MAX)
        .set("log_level", "0")
        .create_with_context(context)
        .map_err(|error| error.to_string())
}

/// Sends each message when it is due, to all partitions in turn. Returns the number of messages.
fn send(
    producer: &ThreadedProducer<Context>,
    topic: &str,
    schedule: Schedule,
    stop: &AtomicBool,
) -> u64 {
    let mut payload = [b'k'; SIZE_BYTES];
    let mut sequence = 0;
    while !stop.load(Ordering::Relaxed) {
        schedule.wait_for(sequence);
        schedule.stamp(&mut payload, sequence);
        let partition = i32::try_from(sequence % PARTITIONS as u64).expect("a small number");
        let record = BaseRecord::<(), [u8]>::to(topic)
            .partition(partition)
            .payload(&payload);
        if let Err((error, _)) = producer.send(record) {
            println!("  message {sequence} could not be sent: {error}");
            break;
        }
        sequence += 1;
    }
    if let Err(error) = producer.flush(FLUSH) {
        println!("  not all messages were acknowledged: {error}");
    }
    sequence
}

/// The results that the producer has received so far.
struct Notes {
    origin: Instant,
    acknowledged: Mutex<Vec<AcknowledgedMessage>>,
    refused: AtomicU64,
}

impl Notes {
    fn new(origin: Instant) -> Self {
        Self {
            origin,
            acknowledged: Mutex::default(),
            refused: AtomicU64::new(0),
        }
    }

    fn acknowledged(&self) -> MutexGuard<'_, Vec<AcknowledgedMessage>> {
        self.acknowledged.lock()
    }
}

struct Context(Arc<Notes>);

impl ClientContext for Context {}

impl ProducerContext for Context {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        let notes = &self.0;
        let Ok(message) = result else {
            notes.refused.fetch_add(1, Ordering::Relaxed);
            return;
        };
        let stamp = message.payload().unwrap_or_default().first_chunk();
        notes.acknowledged().push(AcknowledgedMessage {
            partition: message.partition(),
            sequence: u64::from_be_bytes(*stamp.expect("a message of ours")),
            at: Instant::now().saturating_duration_since(notes.origin),
        });
    }
}
