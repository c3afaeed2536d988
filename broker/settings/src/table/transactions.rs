//! Settings for transactions.

use klamm_metadata::setting::{Kind, Setting, Unit, ValidValues, setting};

use super::{boolean, int};

const EVENTS: &str = "the broker reacts to events and deadlines, and never polls";

pub(super) const ROWS: &[Setting] = &[
    int("transaction.max.timeout.ms", "900000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("The longest transaction timeout that a producer may ask for. Flink needs a longer one than the default."),
    int("transactional.id.expiration.ms", "604800000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How long a transactional id is kept after its last transaction."),
    int("klamm.transactional.ids.max", "10000000")
        .valid(ValidValues::AtLeast(1))
        .says("The most transactional ids in one partition of `__transaction_state`. The log warns from 80 % on. At the limit, new ids get `COORDINATOR_NOT_AVAILABLE` until others expire. Kafka has no limit."),
    boolean("transaction.partition.verification.enable", "true")
        .at_once()
        .says("Whether the first batch of a transaction is refused if its producer has not added the partition. Applies to clients before Kafka 4.0: for later ones, the broker adds it."),
    int("add.partitions.to.txn.retry.backoff.max.ms", "100")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .says("How long the first batch of a transaction waits for the end of the producer's previous one."),
    int("transaction.state.log.num.partitions", "8")
        .valid(ValidValues::Between(1, 10_000))
        .says("Number of partitions of `__transaction_state` when it is created. Later changes have no effect. Commits in one partition share an fsync, so fewer partitions are faster; use at least one for each broker. (Kafka's default is 50.)"),
    setting("transaction.state.log.replication.factor", Kind::Short, Some("3"))
        .valid(ValidValues::AtLeast(1))
        .says("Number of replicas of `__transaction_state` when it is created, at most the number of brokers."),
    int("transaction.state.log.segment.bytes", "104857600")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1_048_576))
        .says("The `segment.bytes` of `__transaction_state` when it is created."),
    int("transaction.state.log.min.isr", "2")
        .valid(ValidValues::AtLeast(1))
        .ignored("a majority of the replicas always confirms each result")
        .says("How many replicas confirm the result of a transaction."),
    int("transaction.state.log.load.buffer.size", "5242880")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1))
        .ignored("the log is read through a mapping, which needs no buffer")
        .says("Read size for loading transactions."),
    int("add.partitions.to.txn.retry.backoff.ms", "20")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .ignored(EVENTS)
        .says("How often to check whether the producer's previous transaction has ended."),
    int("transaction.abort.timed.out.transaction.cleanup.interval.ms", "10000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .ignored(EVENTS)
        .says("How often to look for transactions whose time is up."),
    int("transaction.remove.expired.transaction.cleanup.interval.ms", "3600000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .ignored(EVENTS)
        .says("How often to look for expired transactional ids."),
    boolean("transaction.two.phase.commit.enable", "false")
        .ignored("Kafka 4.4 does not support this completely either (KIP-939)")
        .says("Whether a transaction can be prepared, and outlive its producer."),
];
