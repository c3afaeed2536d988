package checks

import "time"

// Record is a record that was read or will be written.
type Record struct {
	Partition int32
	Offset    int64
	Key       []byte
	Value     []byte
	Headers   []Header
	// Time is in milliseconds; with 0, the client sets it.
	Time int64
}

// Header is a header of a record.
type Header struct {
	Key   string
	Value []byte
}

// Any selects the partition of a record by its key.
const Any int32 = -1

// ProducerOptions are the options of a producer.
type ProducerOptions struct {
	Codec      string
	Acks       string
	Idempotent bool
}

// MemberOptions are the options of a member of a group.
type MemberOptions struct {
	Instance    string
	Cooperative bool
}

// Producer writes records; it calls done once per record.
type Producer interface {
	Send(topic string, record Record, done func(partition int32, offset int64, err error))
	// Close waits for the records in flight.
	Close()
}

// Poller reads records.
type Poller interface {
	// Poll returns the records that arrive within the time.
	Poll(wait time.Duration) []Record
}

// Member is a member of a consumer group.
type Member interface {
	Poller
	// Assigned returns the assigned partitions of the topic.
	Assigned() []int32
	Commit(topic string, partition int32, offset int64) error
	Close()
}

// Partition describes a partition.
type Partition struct {
	ID       int32
	Leader   int32
	Replicas []int32
}

// Client is the interface between the checks and a client library.
type Client interface {
	// Lacks returns the names of the checks that need features the library does not have.
	Lacks() []string
	// Code returns the protocol's error code from an error, or -1.
	Code(err error) int16

	Producer(options ProducerOptions) Producer
	// DefaultProducer has the library's default settings, and is idempotent if the library can be.
	DefaultProducer() Producer
	// DefaultConsumer has the default settings. It passes on all committed records until it is stopped.
	DefaultConsumer(topic string, partitions int32, each func(Record)) (stop func())
	// Read reads count records from one partition.
	Read(topic string, partition int32, from int64, count int) ([]Record, error)
	Range(topic string, partition int32) (first, end int64, err error)
	// OffsetForTime returns -1 if there is no such record.
	OffsetForTime(topic string, partition int32, ms int64) (int64, error)
	Join(group, topic string, options MemberOptions) Member
	Committed(group, topic string, partition int32) (int64, error)

	CreateTopic(name string, partitions int, configs map[string]string) error
	DeleteTopic(name string) error
	Topics() ([]string, error)
	Describe(topic string) ([]Partition, error)
	TopicConfigs(topic string) (map[string]string, error)
	BrokerConfigs(broker int32) (map[string]string, error)
	SetTopicConfig(topic, key, value string) error
	CreatePartitions(topic string, count int) error
	DeleteRecords(topic string, partition int32, offset int64) error
	Groups() ([]string, error)
	DescribeGroup(group string) (state string, members int, err error)
	DeleteGroup(group string) error
	Brokers() (map[int32]string, error)
	LogSize(topic string) (int64, error)
}

// TransactionalClient is a client with transactions.
type TransactionalClient interface {
	Client
	// Transactional fences the earlier producers with this transactional id.
	Transactional(id string) Transactional
	// DefaultTransactional has the library's default settings.
	DefaultTransactional(id string) Transactional
	Copier(id, group, topic string) Copier
	// ReadCommitted is like Read, but skips the records of aborted transactions.
	ReadCommitted(topic string, partition int32, from int64, count int) ([]Record, error)
}

// Transactional is a producer whose records belong to transactions.
type Transactional interface {
	Producer
	Begin() error
	// End commits or aborts the transaction.
	End(commit bool) error
}

// Copier is a member of a group, and commits the offsets of the polled records in its transactions.
type Copier interface {
	Poller
	Transactional
}
