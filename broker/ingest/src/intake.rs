//! The steps that all protocols share: identify the sender, check its permission and quota, choose the partition,
//! and pass the record to the producer.
//!
//! ACLs and quotas are checked here, on a copy of the metadata, because one batch mixes the records of
//! many users. Only a refusal involves the data plane, which writes the audit log.

mod device;
mod receipt;
mod refused_topic;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use klamm_client::{Linger, Position, Producer, ProducerConfig, Recipient, Record};
use klamm_data_plane::counters::ingest::{IngestCounters, Protocol};
use klamm_data_plane::log_limit::LogLimits;
use klamm_data_plane::quota::QuotaManager;
use klamm_metadata::acl::{Authorizer, Operation, Resource};
use klamm_metadata::{MetadataImage, RelayMode, ResourceKind, TopicImage};
use klamm_model::{Instant, Offset, PartitionIndex, TopicName};
use klamm_protocol::ErrorCode;
use klamm_view::partitioner;
use tokio::sync::watch;

pub(crate) use self::device::Device;
use self::device::LoginCache;
pub(crate) use self::receipt::{Fallback, Outcome, Receipt};
pub(crate) use self::refused_topic::MAX_MESSAGE_BYTES_SETTING;
use crate::buffer::{Buffer, Lease};
use crate::host::{ClusterView, Host};
use crate::refusal::Refusal;
use crate::sequence::Sequence;
use crate::server::Config;
use crate::upload::{Spool, Uploads};

/// How old the copy of the metadata may be, and so how long a revoked permission lasts.
const VIEW_AGE_MAX: Duration = Duration::from_millis(100);
/// How long a caller waits for a new view from the data plane.
const DATA_PLANE_TIME: Duration = Duration::from_secs(10);

/// The state that all connections share.
pub(crate) struct Intake {
    pub(crate) config: Config,
    pub(crate) host: Rc<dyn Host>,
    pub(crate) buffer: Rc<Buffer>,
    pub(crate) uploads: Rc<Uploads>,
    producer: Rc<Producer>,
    view: RefCell<Rc<View>>,
    /// Open while a task refreshes the view. Closing the channel wakes all waiting tasks at once. A mutex would
    /// wake them one by one, which takes seconds when thousands of devices reconnect.
    refresh_in_progress: RefCell<watch::Receiver<()>>,
    quotas: QuotaManager,
    logins: RefCell<LoginCache>,
    warnings: LogLimits,
}

/// A copy of the broker's view of its cluster.
pub(crate) struct View {
    pub(crate) cluster: ClusterView,
    /// Whether the cluster has users or a SASL listener. If not, credentials are ignored.
    pub(crate) has_accounts: bool,
    /// When the copy was requested; `None` for the empty view that the thread starts with.
    taken_at: Option<Instant>,
}

/// A record as a device has sent it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NewRecord {
    /// If `None`, the key determines the partition.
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
                    relay_default: RelayMode::None,
                },
                has_accounts: config.has_sasl,
                taken_at: None,
            })),
            refresh_in_progress: RefCell::new(watch::channel(()).1),
            logins: RefCell::default(),
            warnings: LogLimits::once_per(Duration::from_secs(10)),
            config,
            host,
        })
    }

    /// Whether the acknowledgements of any topic wait for the relay.
    pub(crate) fn has_relayed_topics(&self) -> bool {
        self.producer.has_relayed_topics()
    }

    pub(crate) fn counters(&self) -> &IngestCounters {
        &self.config.counters
    }

    /// A copy of the metadata that is at most [`VIEW_AGE_MAX`] old.
    pub(crate) async fn view(&self) -> Result<Rc<View>, Refusal> {
        let view = self.view.borrow().clone();
        let now = self.config.clock.now();
        if view.taken_at.is_some_and(|at| now.since(at) < VIEW_AGE_MAX) {
            return Ok(view);
        }
        // Rare paths are boxed, or each idle connection would hold their state.
        Box::pin(self.view_taken_since(now.since_start().saturating_sub(VIEW_AGE_MAX))).await
    }

    /// Fails if devices should use another broker.
    pub(crate) async fn check_health(&self) -> Result<(), Refusal> {
        let view = self.view().await?;
        let withdrawal = view.cluster.withdrawal.clone();
        withdrawal.map_or(Ok(()), |reason| Err(Refusal::Unavailable(reason)))
    }

    /// A copy of the metadata that is taken during this call, for finding a topic or user that was just created.
    pub(crate) async fn fresh_view(&self) -> Result<Rc<View>, Refusal> {
        self.view_taken_since(self.config.clock.now().since_start())
            .await
    }

    /// A view that was taken at least `uptime_min` after the broker's start. Only one task at a time asks the data
    /// plane, and the others wait for its result.
    async fn view_taken_since(&self, uptime_min: Duration) -> Result<Rc<View>, Refusal> {
        let refresh = async {
            loop {
                let cached = self.view.borrow().clone();
                if cached
                    .taken_at
                    .is_some_and(|time| time.since_start() >= uptime_min)
                {
                    return Some(cached);
                }
                let mut other_refresh = self.refresh_in_progress.borrow().clone();
                let has_ended = other_refresh.has_changed().is_err();
                if has_ended {
                    return self.refresh_view(&cached).await;
                }
                // The other refresh may have begun too early, or may be cancelled, so check again afterwards.
                other_refresh.changed().await.ok();
            }
        };
        let view = tokio::time::timeout(DATA_PLANE_TIME, refresh).await;
        view.ok().flatten().ok_or_else(Refusal::not_serving)
    }

    /// Replaces the cached view. Returns `None` if the data plane has stopped.
    async fn refresh_view(&self, old: &View) -> Option<Rc<View>> {
        // Dropping the guard wakes the waiting tasks, even if this future is cancelled.
        let (_refresh_guard, in_progress) = watch::channel(());
        self.refresh_in_progress.replace(in_progress);
        // Read the clock first, so that the view includes every change before `taken_at`.
        let taken_at = Some(self.config.clock.now());
        let cluster = self.host.view().await?;
        let mut has_accounts = old.has_accounts;
        if !Arc::ptr_eq(&cluster.image, &old.cluster.image) {
            self.quotas.changed(cluster.image.client_quotas());
            self.producer.set_relayed_topics(relayed_topics(&cluster));
            // A mirror forwards no batch whose producer id is older than the cluster's first mirror.
            if cluster.image.mirrors().next().is_some() {
                self.producer
                    .give_up_ids_below(cluster.image.shared_producer_ids_end());
            }
            has_accounts = self.config.has_sasl || !cluster.image.users().describe([]).is_empty();
        }
        let view = Rc::new(View {
            cluster,
            has_accounts,
            taken_at,
        });
        self.view.replace(view.clone());
        Some(view)
    }

    /// Looks up a topic in a fresh view, without checking permissions.
    pub(crate) async fn fresh_topic(
        &self,
        name: &TopicName,
    ) -> Result<Option<Arc<TopicImage>>, Refusal> {
        let view = self.fresh_view().await?;
        Ok(view.cluster.image.topic(name.as_str()).cloned())
    }

    /// Looks up a topic, and checks that the device is still logged in and may write to it. A missing topic is
    /// created if the cluster's settings and the protocol allow that.
    pub(crate) async fn writable_topic(
        &self,
        device: &Device,
        name: &str,
    ) -> Result<Arc<TopicImage>, Refusal> {
        let view = self.view().await?;
        self.check_session(device, &view)?;
        match view.cluster.image.topic(name) {
            Some(topic) if view.allows_write(device, name) && !topic.name.is_internal() => {
                Ok(topic.clone())
            }
            _ => Box::pin(self.authorize_and_create_topic(device, name)).await,
        }
    }

    /// The slow path of [`writable_topic`](Self::writable_topic), for a topic that the cached view lacks or forbids.
    async fn authorize_and_create_topic(
        &self,
        device: &Device,
        name: &str,
    ) -> Result<Arc<TopicImage>, Refusal> {
        let name = TopicName::new(name).map_err(Refusal::malformed)?;
        let user = &device.client.principal;
        let denied = || Refusal::Denied(format!("{user} may not write to topic {name}"));
        // 1. Let the data plane decide: it has the current ACLs, and writes the audit log. This comes first, so
        //    that a device without permission does not learn whether the topic exists.
        match self
            .host
            .authorize(device.protocol, device.client.clone(), name.clone())
            .await
        {
            Ok(()) if name.is_internal() => return Err(denied()),
            Ok(()) => {}
            Err(ErrorCode::TopicAuthorizationFailed) => {
                let view = self.fresh_view().await?;
                return Err(match view.cluster.image.has_acl_fence(name.as_str()) {
                    true => Refusal::fenced(&name),
                    false => denied(),
                });
            }
            Err(_) => return Err(Refusal::not_serving()),
        }
        // 2. The topic may be newer than the cached view.
        let view = self.fresh_view().await?;
        if let Some(topic) = view.cluster.image.topic(name.as_str()) {
            return Ok(topic.clone());
        }
        // 3. A topic is missing for a few seconds during a resync. A device would drop its records after `NoTopic`.
        if self.host.awaits_resync(&view.cluster.image, &name) {
            return Err(Refusal::Unavailable(format!(
                "topic {name} is being copied again by a mirror: try again"
            )));
        }
        // 4. Create the topic, except for AWS's APIs: AWS creates no stream on first use, and programs may rely on
        //    the error.
        let code = match device.protocol {
            Protocol::Firehose | Protocol::Kinesis => ErrorCode::UnknownTopicOrPartition,
            _ => {
                self.producer
                    .create_on_first_use(&device.client, &name)
                    .await
            }
        };
        self.fresh_topic(&name).await?.ok_or_else(|| match code {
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
        let now = self.config.clock.now();
        let view = self.view.borrow();
        let names = (device.client.principal.name(), device.client_id());
        let client = self.quotas.client(
            &device.quota,
            view.cluster.image.client_quotas(),
            names,
            now,
        );
        Some(self.quotas.produced_by(&client, bytes, now)?.time)
    }

    /// Starts to write records to a topic. The receipt collects their outcomes.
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

    /// Chooses each record's partition, and passes the record to the producer. Each record comes with its number in
    /// `receipt`.
    pub(crate) fn enqueue(
        &self,
        receipt: &Rc<Receipt>,
        topic: &TopicImage,
        records: impl IntoIterator<Item = (usize, NewRecord)>,
    ) {
        let partition_count = topic.partitions.len();
        let keyless_partition = self
            .producer
            .keyless_partition(&topic.name, partition_count);
        let records =
            records
                .into_iter()
                .filter_map(|(number, NewRecord { partition, record })| {
                    let by_key = || {
                        Some(partitioner::murmur2(
                            record.key.as_ref()?,
                            partition_count as i32,
                        ))
                    };
                    let index = partition
                        .or_else(by_key)
                        .map_or(keyless_partition, PartitionIndex);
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

    /// Starts to write records as one batch with the device's own producer id and sequence, so that the log
    /// recognises a duplicate. The records have the first numbers in `receipt`. `on_success` may add further
    /// records to the receipt.
    pub(crate) fn write_sequenced(
        self: &Rc<Self>,
        device: &Device,
        sequence: Sequence,
        receipt: &Rc<Receipt>,
        topic: &TopicImage,
        mut records: Vec<Record>,
        on_success: impl FnOnce(&Self, &Rc<Receipt>) + 'static,
    ) {
        // A log tracks sequences for its own partition only, so all records of a device need the same key.
        for record in &mut records {
            record.key = Some(sequence.name.clone());
        }
        let partition = partitioner::murmur2(&sequence.name, topic.partitions.len() as i32);
        let stamp = sequence.stamp(&device.client.principal);
        let intake = self.clone();
        let receipt = receipt.clone();
        let topic = topic.name.clone();
        // The task keeps the receipt, and thus the lease, until the write ends, even if the device disconnects.
        tokio::task::spawn_local(async move {
            let first = intake
                .producer
                .write_stamped(&topic, PartitionIndex(partition), stamp, &records)
                .await;
            let first = first.map_err(|error| intake.after_write(sequence.refusal(error)));
            // Before the outcomes are set, because a complete receipt takes no further records.
            if first.is_ok() {
                on_success(&intake, &receipt);
            }
            for number in 0..records.len() {
                let position = |first: Position| Position {
                    offset: Offset::new(first.offset.get() + number as i64),
                    ..first
                };
                receipt.set_outcome(number, first.clone().map(position));
            }
        });
    }

    /// The refusal for a record that the producer could not write.
    ///
    /// A resync may have deleted the topic, and the view may be too old to show that. So in a cluster with a mirror,
    /// the device has to try again. If the topic is gone for good, the next attempt says so.
    fn after_write(&self, refusal: Refusal) -> Refusal {
        let has_mirror = || self.view.borrow().cluster.image.mirrors().next().is_some();
        match refusal {
            Refusal::NoTopic(text) if has_mirror() => Refusal::Unavailable(text),
            refusal => refusal,
        }
    }

    /// Counts a refusal in the metrics.
    pub(crate) fn count_refusal(&self, protocol: Protocol, refusal: &Refusal) {
        self.counters().of(protocol).refusals[refusal.cause() as usize].add(1);
    }

    /// Rate-limits warnings. Counts one event of this kind, and returns the number of events to report if a warning
    /// is due.
    pub(crate) fn warning_due(&self, kind: &str) -> Option<u64> {
        self.warnings.count(kind, self.config.clock.now())
    }
}

/// The topics whose acknowledgements wait for the relay.
fn relayed_topics(cluster: &ClusterView) -> BTreeSet<TopicName> {
    let relayed = cluster.image.topics().filter(|topic| {
        let configs = cluster
            .image
            .configs(ResourceKind::Topic, topic.name.as_str());
        RelayMode::set_in(configs).unwrap_or(cluster.relay_default) == RelayMode::All
    });
    relayed.map(|topic| topic.name.clone()).collect()
}

impl View {
    pub(crate) fn allows_write(&self, device: &Device, topic: &str) -> bool {
        self.cluster.authorizer.as_ref().is_none_or(|config| {
            let authorizer = Authorizer {
                acls: self.cluster.image.acls(),
                settings: &config.settings,
            };
            let user = &device.client.principal;
            let address = device.client.address.ip();
            authorizer
                .decide(user, address, Operation::Write, Resource::topic(topic))
                .is_allowed
        })
    }
}
