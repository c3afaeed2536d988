//! The path of a record that all protocols share: who sends it, whether they may, and where it goes.
//!
//! ACLs and quotas are checked here, on a copy of the metadata, because one batch mixes the records of
//! many users. Only a refusal involves the data plane, which writes the audit log.

mod device;
mod receipt;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_client::{Linger, Position, Producer, ProducerConfig, Recipient, Record};
use klamm_data_plane::counters::ingest::{IngestCounters, Protocol};
use klamm_data_plane::log_limit::LogLimits;
use klamm_data_plane::quota::QuotaManager;
use klamm_metadata::acl::{Authorizer, Operation, Resource};
use klamm_metadata::{MetadataImage, TopicImage};
use klamm_model::{Instant, Offset, PartitionIndex, TopicName};
use klamm_protocol::ErrorCode;
use klamm_view::partitioner;
use tokio::sync::watch;

pub(crate) use self::device::Device;
use self::device::Logins;
pub(crate) use self::receipt::{Fallback, Outcome, Receipt};
use crate::buffer::{Buffer, Lease};
use crate::host::{ClusterView, Host};
use crate::refusal::Refusal;
use crate::sequence::Sequence;
use crate::server::Config;
use crate::upload::{Spool, Uploads};

/// How old the copy of the metadata may be, and so how long a revoked permission lasts.
const VIEW_AGE_MAX: Duration = Duration::from_millis(100);
/// How long the data plane may take to answer a question.
const DATA_PLANE_TIME: Duration = Duration::from_secs(10);

/// The state that all connections share.
pub(crate) struct Intake {
    pub(crate) config: Config,
    pub(crate) host: Rc<dyn Host>,
    pub(crate) buffer: Rc<Buffer>,
    pub(crate) uploads: Rc<Uploads>,
    producer: Rc<Producer>,
    view: RefCell<Rc<View>>,
    /// Its sender exists while a connection asks for a new view. Unlike a mutex, it wakes all that wait at once:
    /// one after the other, each of a reconnecting fleet would wait for a turn of all other tasks.
    refreshing: RefCell<watch::Receiver<()>>,
    quotas: QuotaManager,
    logins: RefCell<Logins>,
    warnings: LogLimits,
}

/// A copy of the broker's view of its cluster.
pub(crate) struct View {
    pub(crate) cluster: ClusterView,
    /// Whether any password or token could be right. Otherwise credentials are ignored.
    pub(crate) has_accounts: bool,
    /// `None` before the first copy.
    taken_at: Option<Instant>,
}

/// A record as a device has sent it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NewRecord {
    /// `None` leaves the choice to the key.
    pub(crate) partition: Option<i32>,
    pub(crate) record: Record,
}

impl From<Record> for NewRecord {
    fn from(record: Record) -> Self {
        Self {
            partition: None,
            record,
        }
    }
}

impl Intake {
    pub(crate) fn start(
        config: Config,
        host: Rc<dyn Host>,
        linger: Linger,
        spool: Spool,
    ) -> Rc<Self> {
        let producer = ProducerConfig {
            own: config.own,
            client_id: "klamm-ingest",
            linger: config.settings.linger,
            timeout: config.settings.timeout,
            clock: config.clock,
        };
        let image = Arc::new(MetadataImage::default());
        let buffer = Buffer::new(config.settings.buffer_bytes, config.counters.clone());
        Rc::new(Self {
            uploads: Uploads::new(buffer.clone(), config.settings.buffer_bytes, spool),
            buffer,
            producer: Producer::start(producer, host.clone(), linger),
            quotas: QuotaManager::new(config.quota_window, image.client_quotas()),
            view: RefCell::new(Rc::new(View {
                cluster: ClusterView {
                    image,
                    authorizer: None,
                    withdrawal: None,
                },
                has_accounts: config.has_sasl,
                taken_at: None,
            })),
            refreshing: RefCell::new(watch::channel(()).1),
            logins: RefCell::default(),
            warnings: LogLimits::once_per(Duration::from_secs(10)),
            config,
            host,
        })
    }

    pub(crate) fn counters(&self) -> &IngestCounters {
        &self.config.counters
    }

    /// A recent copy of the metadata.
    pub(crate) async fn view(&self) -> Result<Rc<View>, Refusal> {
        let view = self.view.borrow().clone();
        let now = self.config.clock.now();
        if view.taken_at.is_some_and(|at| now.since(at) < VIEW_AGE_MAX) {
            return Ok(view);
        }
        // Rare paths are boxed, or each idle connection would hold their state.
        Box::pin(self.view_since(now.since_start().saturating_sub(VIEW_AGE_MAX))).await
    }

    /// Fails if devices should use another broker.
    pub(crate) async fn check_health(&self) -> Result<(), Refusal> {
        let view = self.view().await?;
        let withdrawal = view.cluster.withdrawal.clone();
        withdrawal.map_or(Ok(()), |why| Err(Refusal::Unavailable(why)))
    }

    /// The metadata as it is now, for something that the copy lacks.
    pub(crate) async fn fresh_view(&self) -> Result<Rc<View>, Refusal> {
        self.view_since(self.config.clock.now().since_start()).await
    }

    async fn view_since(&self, since_start: Duration) -> Result<Rc<View>, Refusal> {
        let refresh = async {
            let old = loop {
                let old = self.view.borrow().clone();
                if old
                    .taken_at
                    .is_some_and(|at| at.since_start() >= since_start)
                {
                    return Some(old);
                }
                let mut running = self.refreshing.borrow().clone();
                let has_ended = running.has_changed().is_err();
                if has_ended {
                    break old;
                }
                running.changed().await.ok();
            };
            let (_sender, running) = watch::channel(());
            self.refreshing.replace(running);
            let taken_at = Some(self.config.clock.now());
            let cluster = self.host.view().await?;
            let mut has_accounts = old.has_accounts;
            if !Arc::ptr_eq(&cluster.image, &old.cluster.image) {
                self.quotas.changed(cluster.image.client_quotas());
                has_accounts =
                    self.config.has_sasl || !cluster.image.users().describe([]).is_empty();
            }
            let view = Rc::new(View {
                cluster,
                has_accounts,
                taken_at,
            });
            self.view.replace(view.clone());
            Some(view)
        };
        let view = tokio::time::timeout(DATA_PLANE_TIME, refresh).await;
        view.ok().flatten().ok_or_else(Refusal::not_serving)
    }

    /// A topic that the device may write.
    pub(crate) async fn writable_topic(
        &self,
        device: &Device,
        name: &str,
    ) -> Result<Arc<TopicImage>, Refusal> {
        let view = self.view().await?;
        self.check_session(device, &view)?;
        match view.cluster.image.topic(name) {
            Some(topic) if view.allows(device, name) && !topic.name.is_internal() => {
                Ok(topic.clone())
            }
            _ => Box::pin(self.topic_from_data_plane(device, name)).await,
        }
    }

    async fn topic_from_data_plane(
        &self,
        device: &Device,
        name: &str,
    ) -> Result<Arc<TopicImage>, Refusal> {
        let name = TopicName::new(name).map_err(Refusal::malformed)?;
        let user = &device.client.principal;
        let denied = || Refusal::Denied(format!("{user} may not write to topic {name}"));
        match self
            .host
            .authorize(device.protocol, device.client.clone(), name.clone())
            .await
        {
            Ok(()) if name.is_internal() => return Err(denied()),
            Ok(()) => {}
            Err(ErrorCode::TopicAuthorizationFailed) => return Err(denied()),
            Err(_) => return Err(Refusal::not_serving()),
        }
        let find = async || {
            Ok::<_, Refusal>(
                self.fresh_view()
                    .await?
                    .cluster
                    .image
                    .topic(name.as_str())
                    .cloned(),
            )
        };
        if let Some(topic) = find().await? {
            return Ok(topic);
        }
        // AWS creates no stream on first use, and programs may rely on its error.
        let code = match device.protocol {
            Protocol::Firehose | Protocol::Kinesis => ErrorCode::UnknownTopicOrPartition,
            _ => {
                self.producer
                    .create_on_first_use(&device.client, &name)
                    .await
            }
        };
        find().await?.ok_or_else(|| match code {
            ErrorCode::None | ErrorCode::LeaderNotAvailable | ErrorCode::RequestTimedOut => {
                Refusal::Unavailable(format!("topic {name} is being created: try again"))
            }
            _ => Refusal::NoTopic(format!(
                "there is no topic {name}: create it with `klamm topic create`"
            )),
        })
    }

    /// Counts bytes towards the device's quota, and returns how long it has to pause.
    pub(crate) fn charge_quota(&self, device: &Device, bytes: usize) -> Option<Duration> {
        if !self.quotas.has_quotas() {
            return None;
        }
        let (now, view) = (self.config.clock.now(), self.view.borrow());
        let names = (device.client.principal.name(), device.client_id());
        let client = self.quotas.client(
            &device.quota,
            view.cluster.image.client_quotas(),
            names,
            now,
        );
        Some(self.quotas.produced_by(&client, bytes, now)?.time)
    }

    /// Writes records to a topic.
    pub(crate) fn write(
        self: &Rc<Self>,
        device: &Device,
        topic: &TopicImage,
        records: Vec<NewRecord>,
        lease: Lease,
    ) -> Rc<Receipt> {
        let receipt = Receipt::new(self, device.protocol, records.len(), lease);
        self.enqueue(&receipt, topic, (0..).zip(records));
        receipt
    }

    /// Writes some of the records of a receipt, each with its number.
    pub(crate) fn enqueue(
        &self,
        receipt: &Rc<Receipt>,
        topic: &TopicImage,
        records: impl IntoIterator<Item = (usize, NewRecord)>,
    ) {
        let count = topic.partitions.len();
        let any = self.producer.any_partition(&topic.name, count);
        let records =
            records
                .into_iter()
                .filter_map(|(number, NewRecord { partition, record })| {
                    let by_key = || Some(partitioner::murmur2(record.key.as_ref()?, count as i32));
                    let index = partition.or_else(by_key).map_or(any, PartitionIndex);
                    if topic.partition(index).is_none() {
                        let text = format!("topic {} has no partition {}", topic.name, index.0);
                        receipt.set_outcome(number, Err(Refusal::NoPartition(text)));
                        return None;
                    }
                    Some((number, index, record))
                });
        let recipient: Rc<dyn Recipient> = receipt.clone();
        self.producer.write(&topic.name, records, &recipient);
    }

    /// Writes the first records of a receipt as one batch, unless the log has it already. The write
    /// continues if its sender leaves, so that its lease stays as long as its memory.
    /// `on_success` may add records to the receipt.
    pub(crate) fn write_sequenced(
        self: &Rc<Self>,
        (device, sequence): (&Device, Sequence),
        receipt: &Rc<Receipt>,
        topic: &TopicImage,
        mut records: Vec<Record>,
        on_success: impl FnOnce(&Self, &Rc<Receipt>) + 'static,
    ) {
        for record in &mut records {
            record.key = Some(sequence.name.clone());
        }
        let partition = partitioner::murmur2(&sequence.name, topic.partitions.len() as i32);
        let stamp = sequence.stamp(&device.client.principal);
        let intake = self.clone();
        let receipt = receipt.clone();
        let topic = topic.name.clone();
        tokio::task::spawn_local(async move {
            let first = intake
                .producer
                .write_stamped((&topic, PartitionIndex(partition)), stamp, &records)
                .await;
            let first = first.map_err(|error| sequence.refusal(error));
            if first.is_ok() {
                on_success(&intake, &receipt);
            }
            for number in 0..records.len() {
                let at = |first: Position| Position {
                    offset: Offset::new(first.offset.get() + number as i64),
                    ..first
                };
                receipt.set_outcome(number, first.clone().map(at));
            }
        });
    }

    /// Counts a refusal.
    pub(crate) fn count_refusal(&self, protocol: Protocol, refusal: &Refusal) {
        self.counters().of(protocol).refusals[refusal.cause() as usize].add(1);
    }

    /// How many events of a kind the log should report now; `None` if it has just reported one.
    pub(crate) fn warning_due(&self, kind: &str) -> Option<u64> {
        self.warnings.count(kind, self.config.clock.now())
    }
}

impl View {
    pub(crate) fn allows(&self, device: &Device, topic: &str) -> bool {
        self.cluster.authorizer.as_ref().is_none_or(|config| {
            let authorizer = Authorizer {
                acls: self.cluster.image.acls(),
                settings: &config.settings,
            };
            let (user, address) = (&device.client.principal, device.client.address.ip());
            authorizer
                .decide(user, address, Operation::Write, Resource::topic(topic))
                .is_allowed
        })
    }
}
