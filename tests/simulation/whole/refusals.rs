//! Simulations of single cases in which a broker has to refuse something, or must not.

use std::rc::Rc;
use std::time::Duration;

use kafka_protocol::messages::ApiVersionsRequest;
use klamm_model::record_batch::BatchBuilder;
use klamm_model::{ProducerEpoch, ProducerId};
use klamm_protocol::ErrorCode;
use klamm_storage::Crash;
use tokio::time::{Instant, sleep};

use super::clients::{Client, admin, keyed};
use super::host::Service;
use super::links::TimedFault;
use super::standing::METADATA;
use super::swarm::MEMORY_BYTES;
use super::swarm::workload::{
    Leader, PRODUCE_VERSION, await_result, locate, produce_request, send_batch,
};
use super::world::World;

/// Time until all topics and leaders exist.
const BEGINNING: Duration = Duration::from_secs(3);
/// Longer than a lease.
const SILENCE: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(1);

/// Sends a batch with one record of an idempotent producer, and returns its offset.
async fn send_in_sequence(
    client: &mut Client,
    topic: &str,
    leader: Leader,
    sequence: i32,
) -> Result<i64, ErrorCode> {
    let mut batch = BatchBuilder::new().producer(ProducerId(7_000), ProducerEpoch(0), sequence);
    batch.append(client.world.wall(), None, Some(b"value"), &[]);
    send_batch(client, topic, leader, batch.build().to_bytes(), TIMEOUT);
    let result = await_result(client, topic, leader, TIMEOUT).await;
    result.expect("the broker responds")
}

impl World {
    /// A broker without a lease refuses the first batch of a producer. The second one must not overtake it.
    pub(super) async fn run_with_a_lease_that_returns(self: Rc<Self>) {
        const TOPIC: &str = "single";
        self.begin_quietly(BEGINNING).await;
        self.abort_clients();
        let mut client = Client::new(&self, "producer");
        admin::create_single(&mut client, TOPIC).await;
        let leader = locate(&mut client, TOPIC).await[0];
        let mut send =
            async |sequence| send_in_sequence(&mut client, TOPIC, leader, sequence).await;
        self.network.isolated.set(Some(leader.place));
        sleep(SILENCE).await;
        assert!(send(0).await.is_err(), "a broker serves without a lease");
        self.network.heal();
        let broker = self.hosts[leader.place].broker().expect("it runs");
        assert!(
            self.wait_for(SILENCE, |_| broker.shard().has_lease_on_all())
                .await
        );
        assert_eq!(
            send(1).await,
            Err(ErrorCode::OutOfOrderSequenceNumber),
            "a batch overtakes a refused one"
        );
        assert_eq!([send(0).await, send(1).await], [Ok(0), Ok(1)]);
    }

    /// A leader stands still for longer than an election takes, but keeps its lease. A successor may have the batches
    /// that it lacks.
    pub(super) async fn run_with_a_gap_at_a_paused_leader(self: Rc<Self>) {
        const TOPIC: &str = "replicated";
        const PAUSE: Duration = Duration::from_millis(1_500);
        self.begin_quietly(BEGINNING).await;
        self.abort_clients();
        let mut client = Client::new(&self, "producer");
        admin::create(&mut client, (TOPIC, 1)).await;
        let leader = locate(&mut client, TOPIC).await[0];
        let mut send =
            async |sequence| send_in_sequence(&mut client, TOPIC, leader, sequence).await;
        assert_eq!(send(0).await, Ok(0));
        assert_eq!(send(2).await, Err(ErrorCode::OutOfOrderSequenceNumber));
        let host = &self.hosts[leader.place];
        self.network.isolated.set(Some(leader.place));
        host.halted_until.set(Instant::now() + PAUSE);
        sleep(PAUSE).await;
        assert_eq!(send(2).await, Err(ErrorCode::NotLeaderOrFollower));
        let broker = host.broker().expect("it runs");
        assert!(
            broker.shard().has_lease_on_all() && self.led_by(leader.place).contains(&leader.group),
            "the refusal has another reason"
        );
    }

    /// Producers with `acks=0` send more to a hanging disk than the broker has memory for requests. No client waits for
    /// these requests, but they have to end all the same.
    pub(super) async fn run_with_unacknowledged_writes_to_a_hanging_disk(self: Rc<Self>) {
        const TOPIC: &str = "single";
        const PRODUCERS: usize = 160;
        /// A worker would validate larger requests, and simulated workers hang with the disk.
        const VALUE_BYTES: usize = 200_000;
        /// Longer than the time for which a broker keeps such a request.
        const PATIENCE: Duration = Duration::from_secs(70);
        self.begin_quietly(BEGINNING).await;
        self.abort_clients();
        let mut client = Client::new(&self, "operator");
        admin::create_single(&mut client, TOPIC).await;
        let leader = locate(&mut client, TOPIC).await[0];
        let host = &self.hosts[leader.place];
        host.disk_stalls_until.set(Instant::now() + 2 * PATIENCE);
        let mut batch = BatchBuilder::new();
        batch.append(self.wall(), None, Some(&vec![0; VALUE_BYTES]), &[]);
        let request = produce_request(TOPIC, leader, batch.build().to_bytes()).with_acks(0);
        let mut producers = Vec::from_iter((0..PRODUCERS).map(|_| Client::new(&self, "producer")));
        for producer in &mut producers {
            producer.send(leader.place, PRODUCE_VERSION, &request);
        }
        let question = ApiVersionsRequest::default();
        // A connection that waits for a request still reads that one.
        let mut is_served = async || {
            client.call(leader.place, 0, &question).await;
            client.call(leader.place, 0, &question).await.is_some()
        };
        sleep(SILENCE).await;
        assert!(!is_served().await, "the memory for requests is not used up");
        sleep(PATIENCE).await;
        assert!(is_served().await, "requests keep their memory for good");
    }

    /// Batches wait behind deletions, each of which needs a slow fsync. The disk never counts as hanging, but it falls
    /// further and further behind, while the producers' requests time out.
    pub(super) async fn run_with_writes_behind_slow_deletions(self: Rc<Self>) {
        const TOPIC: &str = "replicated";
        const ROUNDS: u32 = 60;
        const ROUND: Duration = Duration::from_millis(500);
        const BATCHES_PER_ROUND: usize = 10;
        const VALUE_BYTES: usize = 200_000;
        self.begin_quietly(BEGINNING).await;
        self.abort_clients();
        let mut client = Client::new(&self, "producer");
        admin::create(&mut client, (TOPIC, 1)).await;
        keyed::produce(&mut client, TOPIC, ROUNDS as usize).await;
        let leader = locate(&mut client, TOPIC).await[0];
        for host in &self.hosts {
            host.slow_sync.set(Some(TimedFault {
                value: Duration::from_millis(1_500),
                until: Instant::now() + 2 * ROUNDS * ROUND,
            }));
        }
        let mut batch = BatchBuilder::new();
        batch.append(self.wall(), None, Some(&vec![0; VALUE_BYTES]), &[]);
        let batch = batch.build().to_bytes();
        let mut operators = Vec::new();
        let mut is_refused = false;
        for round in 1..=ROUNDS {
            let mut operator = Client::new(&self, "operator");
            operator.send(leader.place, 2, &keyed::deletion(TOPIC, round.into()));
            operators.push(operator);
            for _ in 0..BATCHES_PER_ROUND {
                send_batch(&mut client, TOPIC, leader, batch.clone(), ROUND / 10);
            }
            sleep(ROUND).await;
            for _ in 0..BATCHES_PER_ROUND {
                let result = await_result(&mut client, TOPIC, leader, TIMEOUT).await;
                is_refused |= result == Some(Err(ErrorCode::KafkaStorageError));
            }
            let heap_bytes = self.hosts[leader.place].heap_bytes();
            assert!(heap_bytes < MEMORY_BYTES, "a heap exceeds its budget");
        }
        assert!(is_refused, "the disk has kept up");
    }

    /// A restarted controller finds a deletion in its log, while one of two brokers is silent. Other names stay usable.
    pub(super) async fn run_with_an_old_deletion(self: Rc<Self>) {
        self.is_healed.set(true);
        self.in_use()
            .into_iter()
            .for_each(|place| self.start(place));
        sleep(BEGINNING).await;
        let mut client = Client::new(&self, "operator");
        admin::create_single(&mut client, "old").await;
        admin::delete(&mut client, "old").await;
        let controller = self.leader_of(METADATA).expect("there is one");
        self.hosts[1 - controller]
            .halted_until
            .set(Instant::now() + 20 * SILENCE);
        self.restart(controller);
        let creating = admin::create_single(&mut client, "new");
        let created = tokio::time::timeout(6 * SILENCE, creating).await;
        created.expect("an old deletion keeps a topic from being created");
    }

    /// All brokers restart, and the disk of the first controller hangs before that broker is registered.
    pub(super) async fn run_with_a_controller_that_hangs_at_its_election(self: Rc<Self>) {
        const PATIENCE: Duration = Duration::from_secs(20);
        self.begin_quietly(BEGINNING).await;
        self.abort_clients();
        for place in self.in_use() {
            self.stop(place, Crash::Kill);
        }
        for place in self.in_use() {
            self.start(place);
        }
        let elected = loop {
            sleep(Duration::from_millis(1)).await;
            let mut brokers = self.brokers();
            let found = brokers.find(|(_, broker)| broker.shard().metadata().driver().is_elected());
            if let Some((place, _)) = found {
                break place;
            }
        };
        self.hosts[elected]
            .disk_stalls_until
            .set(Instant::now() + 10 * PATIENCE);
        let mut client = Client::new(&self, "operator");
        let created =
            tokio::time::timeout(PATIENCE, admin::create_single(&mut client, "new")).await;
        created.expect("no other broker becomes the controller");
    }

    /// Three new brokers have found the cluster, which then does not answer. They must wait for it.
    pub(super) async fn run_with_an_outage_while_brokers_join(self: Rc<Self>) {
        self.begin_quietly(BEGINNING).await;
        self.abort_clients();
        let founders = self.in_use();
        let newcomers = founders.len()..self.hosts.len();
        // Without a controller, nobody is admitted.
        founders[1..]
            .iter()
            .for_each(|place| self.stop(*place, Crash::Kill));
        sleep(SILENCE).await;
        for place in newcomers.clone() {
            self.hosts[place].service.set(Service::InUse);
            self.start(place);
        }
        sleep(SILENCE).await;
        self.stop(founders[0], Crash::Kill);
        sleep(SILENCE).await;
        assert_eq!(self.brokers().count(), 0, "a second cluster is founded");
        founders.iter().for_each(|place| self.start(*place));
        let have_joined = |world: &Self| world.operator.image().broker_count() == newcomers.end;
        assert!(self.wait_for(4 * SILENCE, have_joined).await);
    }
}
