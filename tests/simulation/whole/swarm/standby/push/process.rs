//! The delivering process of one broker: the product's `Worker` on a simulated host.

use std::cell::RefCell;
use std::future::pending;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use hyper::Request;
use klamm_model::Timestamp;
use klamm_model::record_batch::BatchBuilder;
use klamm_push::{Subscription, WorkerConfig};
use klamm_push_worker::{
    Exchange, Host, Member, NewRecord, Producer, RequestError, StartedConsumer, Transport, Worker,
};
use klamm_supervisor::push::{PushProgram, Reports};
use tokio::sync::{oneshot, watch};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{sleep, timeout};

use super::super::super::super::clients::Client;
use super::super::super::super::host::caller;
use super::super::super::super::regions::Region;
use super::super::super::super::world::{KillOnDrop, World};
use super::super::super::workload::{WRITE_TIMEOUT, locate, produce};
use super::super::ledger::number_in;
use super::{PushDelivery, consumer};

/// Stands in for the binary.
pub(in super::super::super::super) const PUSH_PROGRAM: PushProgram =
    |configs, reports| Box::pin(run_for_broker(configs, reports));

thread_local! {
    /// The push delivery of this thread's plan, for [`PUSH_PROGRAM`].
    static DELIVERY: RefCell<Weak<PushDelivery>> = const { RefCell::new(Weak::new()) };
}

impl PushDelivery {
    pub(super) fn provide_program(self: &Rc<Self>) {
        DELIVERY.set(Rc::downgrade(self));
    }
}

/// Runs a process outside its broker's tasks, so that it goes on while the broker is suspended.
fn run_for_broker(
    configs: watch::Receiver<String>,
    reports: watch::Sender<Reports>,
) -> impl Future<Output = String> + Send {
    let delivery = DELIVERY.with_borrow(Weak::upgrade);
    let delivery = delivery.expect("only plans with push delivery create subscriptions");
    let place = caller().expect("a broker starts the process");
    let address = parse(&configs.borrow()).address;
    let is_own = |region: &Region| address.starts_with(&format!("{}:", region.address_of(place)));
    let region = Region::BOTH.into_iter().find(is_own);
    let world = delivery
        .west
        .in_region(region.expect("the address is the broker's"));
    let host = SimulatedHost {
        delivery: delivery.clone(),
        world: world.clone(),
        place,
    };
    let (exit, has_exited) = oneshot::channel();
    let process = world.spawn(async move {
        // The set has the tasks of the process, so a kill ends all of them at once.
        LocalSet::new().run_until(host.run(configs, reports)).await;
        exit.send(()).ok();
    });
    delivery.processes.borrow_mut().push(process.clone());
    let process = KillOnDrop(process);
    async move {
        let _process = process;
        match has_exited.await {
            Ok(()) => "it has exited".to_owned(),
            Err(_) => "it was killed".to_owned(),
        }
    }
}

fn parse(config: &str) -> WorkerConfig {
    serde_json::from_str(config).expect("the broker has written it")
}

struct SimulatedHost {
    delivery: Rc<PushDelivery>,
    world: Rc<World>,
    place: usize,
}

impl SimulatedHost {
    async fn run(
        self,
        mut configs: watch::Receiver<String>,
        report_sender: watch::Sender<Reports>,
    ) {
        // A process takes a while to start.
        sleep(self.world.millis(20, 200)).await;
        let reports = Rc::<klamm_push_worker::Reports>::default();
        let mut worker = Worker::new(Rc::new(self), reports.clone());
        spawn_local(async move {
            loop {
                report_sender.send_replace(reports.next().await);
            }
        });
        configs.mark_changed();
        while configs.changed().await.is_ok() {
            worker.configure(&parse(&configs.borrow_and_update()));
        }
        worker.stop().await;
    }
}

impl Host for SimulatedHost {
    fn wall(&self) -> Timestamp {
        let error_ms = self.world.hosts[self.place].wall_error_ms.get();
        self.world.wall().plus_millis(error_ms)
    }

    fn configure(&self, config: &WorkerConfig) {
        let names = Vec::from_iter(config.subscriptions.keys());
        self.world
            .note(format!("{}: the worker runs {names:?}", self.place + 1));
    }

    fn start_consumer(
        &self,
        member: Arc<Member>,
        _: &Subscription,
    ) -> Result<StartedConsumer, String> {
        Ok(consumer::start(&self.delivery, &self.world, member))
    }

    fn start_producer(&self, _: &Subscription) -> Result<Box<dyn Producer>, String> {
        Ok(Box::new(DeadLetterProducer {
            delivery: self.delivery.clone(),
            world: self.world.clone(),
        }))
    }

    fn transport(&self, subscription: &Subscription) -> Result<Box<dyn Transport>, String> {
        Ok(Box::new(SimulatedTransport {
            delivery: self.delivery.clone(),
            timeout: subscription.definition.options.timeout(),
        }))
    }

    fn abort(&self) {
        self.world.fail();
    }
}

/// Sends each record once, over a connection of its own.
struct DeadLetterProducer {
    delivery: Rc<PushDelivery>,
    world: Rc<World>,
}

impl Producer for DeadLetterProducer {
    fn write(&self, topic: &str, record: NewRecord) -> LocalBoxFuture<'static, Result<(), String>> {
        let headers = record.headers.iter();
        let headers =
            Vec::from_iter(headers.map(|(name, value)| (name.as_str(), value.as_deref())));
        let mut batch = BatchBuilder::new();
        batch.append(
            self.world.wall(),
            record.key.as_deref(),
            record.value.as_deref(),
            &headers,
        );
        let batch = batch.build().to_bytes();
        let number = number_in(&record.value.expect("all records have values"));
        let delivery = self.delivery.clone();
        let mut client = Client::new(&self.world, "dead letters");
        let topic = topic.to_owned();
        Box::pin(async move {
            let leader = locate(&mut client, &topic).await.pop();
            let leader = leader.ok_or("the topic has no leader")?;
            let written = produce(&mut client, &topic, leader, batch, WRITE_TIMEOUT).await;
            written.ok_or("the record was not acknowledged")?;
            delivery.receiver.note_dead_letter(number);
            Ok(())
        })
    }

    fn close(self: Box<Self>) {}
}

struct SimulatedTransport {
    delivery: Rc<PushDelivery>,
    timeout: Duration,
}

impl Transport for SimulatedTransport {
    fn post(&self, request: Request<Bytes>) -> LocalBoxFuture<'_, Result<Exchange, RequestError>> {
        let (sender, answered) = oneshot::channel();
        let delivery = self.delivery.clone();
        // The receiver goes on with a call whose sender has given up.
        self.delivery.west.spawn(async move {
            sender.send(delivery.receiver.answer(&request).await).ok();
        });
        // The sender is dropped only if the receiver's check has failed, which ends the simulation.
        let answered = async {
            match answered.await {
                Ok(answer) => answer,
                Err(_) => pending().await,
            }
        };
        Box::pin(async move {
            let answer = timeout(self.timeout, answered).await;
            let response = answer
                .map_err(|_| RequestError::Unanswered("no response in time".to_owned()))??;
            Ok(Exchange {
                response,
                token: None,
            })
        })
    }

    fn masked_body(&self, exchange: &Exchange) -> String {
        String::from_utf8_lossy(exchange.response.body()).into_owned()
    }
}
