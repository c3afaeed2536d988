//! Runs the scripts `testdata/transactions/*.txt`.
//!
//! `1000/3` is the producer with id 1000 and epoch 3. The transactional id is `t` unless a command
//! has `id=`.

use std::collections::{BTreeMap, BTreeSet};

use klamm_coordinator::Token;
use klamm_coordinator::record::transaction::transaction_record;
use klamm_coordinator::transactions::{
    Config, End, Enlist, Init, Producer, Request, SettleRequest, Transaction, TransactionResult,
    TransactionState, TransactionVersion,
};
use klamm_model::{ProducerEpoch, ProducerId, TopicPartition};

use super::show;
use super::world::{News, World};
use crate::recorded::check_scripts;
use crate::script::{Command, duration, millis};

#[test]
fn scripts_produce_their_recorded_output() {
    check_scripts("testdata/transactions", Session::new, Session::run);
}

pub(super) struct Session {
    pub(super) world: World,
    log_shown: usize,
    /// The labels of waiting requests.
    asked: BTreeMap<Token, String>,
}

impl Session {
    pub(super) fn new() -> Self {
        Self {
            world: World::new(Config::default()),
            log_shown: 0,
            asked: BTreeMap::new(),
        }
    }

    pub(super) fn run(&mut self, line: &str) -> Vec<String> {
        let command = Command::parse(line);
        let mut output = Vec::new();
        match command.name {
            "config" => self.configure(&command),
            "given" => self.given(producer(command.words[0])),
            "advance" => self.world.advance(command.first_duration()),
            "set-clock-back" => {
                self.world.wall_offset -= i64::from(millis(command.words[0]));
            }
            "hold" => self.hold(&command),
            "release" => self.world.release(),
            "write" => assert!(self.world.write_next(Ok(())), "nothing to write"),
            "fail" => assert!(self.world.write_next(Err(command.error())), "nothing fails"),
            "sync" => self.world.sync(),
            "mark" => assert!(self.world.mark_next(1), "nothing to mark"),
            "deliver-ids" => self.world.deliver_producer_ids(),
            "restart" => {
                self.world.fail_over(0);
                self.asked.clear();
            }
            "lose-power" => {
                self.world.lose_power();
                self.asked.clear();
                self.log_shown = self.log_shown.min(self.world.log.len());
            }
            "resign" => self.world.resign(),
            "describe" => {
                let description = self.world.coordinator.describe(id(&command));
                output.push(show::described(description.as_ref()));
            }
            "owner" => {
                let id = ProducerId(command.words[0].parse().unwrap());
                let owner = self.world.coordinator.owner(id);
                output.push(owner.unwrap_or("(none)").to_owned());
            }
            "list" => output.extend(self.world.coordinator.list().map(|id| show::listed(&id))),
            _ => self.ask(line, &command),
        }
        for seen in std::mem::take(&mut self.world.seen) {
            output.push(match seen.news {
                News::Markers(markers) => show::markers(&markers),
                News::Reply(token, reply) => {
                    let asked = self.asked.remove(&token).unwrap_or_default();
                    format!("{asked}{}", show::reply(&reply))
                }
            });
        }
        output.extend(self.world.log[self.log_shown..].iter().map(show::record));
        self.log_shown = self.world.log.len();
        let notices = self.world.notices.drain(..);
        output.extend(notices.map(|notice| format!("notice: {notice:?}")));
        output
    }

    /// Loads a log in which the transactional id has a certain producer id and epoch.
    fn given(&mut self, producer: Producer) {
        let transaction = Transaction {
            producer_id: producer.id,
            epoch: producer.epoch,
            previous_producer_id: Some(producer.id),
            next_producer_id: None,
            renewed: false,
            timeout_ms: 60_000,
            state: TransactionState::Empty,
            partitions: BTreeSet::new(),
            changed: self.world.now().wall,
            started: None,
            version: TransactionVersion::V1,
        };
        let record = transaction_record("t", Some(&transaction));
        self.world.log.push(record);
        self.world.fail_over(0);
    }

    fn ask(&mut self, line: &str, command: &Command<'_>) {
        let token = self.world.request(request(command));
        // If the reply comes later, it shows which request it belongs to.
        let label = if self.world.is_outstanding(token) {
            format!("[{line}] ")
        } else {
            String::new()
        };
        self.asked.insert(token, label);
    }

    fn hold(&mut self, command: &Command<'_>) {
        match command.words[0] {
            "appends" => self.world.holds_appends = true,
            "markers" => self.world.holds_markers = true,
            "producer-ids" => self.world.holds_producer_ids = true,
            unknown => panic!("unknown word {unknown}"),
        }
    }

    fn configure(&mut self, command: &Command<'_>) {
        let config = &mut self.world.config;
        if let Some(expiration) = command.get("expiration") {
            config.id_expiration = duration(expiration);
        }
        if let Some(ids_max) = command.number("ids-max") {
            config.ids_max = usize::try_from(ids_max).unwrap();
        }
        self.world.coordinator.set_config(self.world.config.clone());
    }
}

fn request(command: &Command<'_>) -> Request {
    let transactional_id = id(command).to_owned();
    let producer = command.get("as").map_or(Producer::NONE, producer);
    let version = match command.number("v") {
        Some(1) => TransactionVersion::V1,
        _ => TransactionVersion::V2,
    };
    let end = |result| {
        Request::End(End {
            transactional_id: transactional_id.clone(),
            producer,
            result,
            version,
        })
    };
    match command.name {
        "init" => Request::Init(Init {
            transactional_id,
            timeout_ms: command.get("timeout").map_or(60_000, millis),
            producer,
        }),
        "enlist" | "verify" => {
            let partitions = command.words.iter();
            Request::Enlist(Enlist {
                transactional_id,
                producer,
                partitions: partitions
                    .map(|word| TopicPartition::parse(word).unwrap())
                    .collect(),
                verify_only: command.name == "verify",
                version,
            })
        }
        "settle" => Request::Settle(SettleRequest {
            transactional_id,
            producer,
            partition: TopicPartition::parse(command.words[0]).unwrap(),
        }),
        "commit" => end(TransactionResult::Commit),
        "abort" => end(TransactionResult::Abort),
        unknown => panic!("unknown command {unknown}"),
    }
}

fn id<'a>(command: &Command<'a>) -> &'a str {
    command.get("id").unwrap_or("t")
}

/// Parses `1000/3`.
fn producer(text: &str) -> Producer {
    let (id, epoch) = text.split_once('/').unwrap();
    Producer {
        id: ProducerId(id.parse().unwrap()),
        epoch: ProducerEpoch(epoch.parse().unwrap()),
    }
}
