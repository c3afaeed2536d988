//! Settings for transactions.

use klamm_metadata::setting::{Kind, Setting, Unit, ValidValues, setting};

use super::{boolean, int};

const EVENTS: &str =
    "transactions are driven by events and deadlines, so no periodic check is needed";

pub(super) const ROWS: &[Setting] = &[
    int("transaction.max.timeout.ms", "900000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("The longest transaction timeout that a producer may ask for. Raise this limit if you use Flink."),
    int("transactional.id.expiration.ms", "604800000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .says("How long a transactional id is kept after its last transaction."),
    int("klamm.transactional.ids.max", "10000000")
        .valid(ValidValues::AtLeast(1))
        .says("Maximum number of transactional ids in one partition of `__transaction_state`. The broker starts to log warnings at 80 % of the limit. At the limit, new ids get `COORDINATOR_NOT_AVAILABLE` until old ids expire. (Kafka has no limit.)"),
    boolean("transaction.partition.verification.enable", "true")
        .at_once()
        .says("Whether the broker rejects a transactional batch if the producer has not added the partition to its transaction. This applies to clients older than Kafka 4.0. For newer clients, the broker adds the partition itself."),
    int("add.partitions.to.txn.retry.backoff.max.ms", "100")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(0))
        .says("How long the first batch of a new transaction waits for the producer's previous transaction to end."),
    int("transaction.state.log.num.partitions", "8")
        .valid(ValidValues::Between(1, 10_000))
        .says("Number of partitions of `__transaction_state` when it is created. Later changes have no effect. Fewer partitions are faster, because commits in the same partition share an fsync. Use at least one partition per broker. (Kafka's default is 50.)"),
    setting("transaction.state.log.replication.factor", Kind::Short, Some("3"))
        .valid(ValidValues::AtLeast(1))
        .says("Replication factor used to create `__transaction_state`. The value is capped at the number of brokers."),
    int("transaction.state.log.segment.bytes", "104857600")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1_048_576))
        .says("Segment size used to create `__transaction_state`."),
    int("transaction.state.log.min.isr", "2")
        .valid(ValidValues::AtLeast(1))
        .ignored("a majority of the replicas always confirms each result")
        .says("How many replicas confirm the result of a transaction."),
    int("transaction.state.log.load.buffer.size", "5242880")
        .unit(Unit::Bytes)
        .valid(ValidValues::AtLeast(1))
        .ignored("the log is memory-mapped, so no read buffer is needed")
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
        .says("How often to look for transactions that have timed out."),
    int("transaction.remove.expired.transaction.cleanup.interval.ms", "3600000")
        .unit(Unit::Millis)
        .valid(ValidValues::AtLeast(1))
        .ignored(EVENTS)
        .says("How often to look for expired transactional ids."),
    boolean("transaction.two.phase.commit.enable", "false")
        .ignored("Klamm does not support two-phase commit (KIP-939), which is also incomplete in Kafka 4.4")
        .says("Whether to allow two-phase commit, in which a prepared transaction can outlive its producer."),
];
