package checks

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

const (
	busyPartitions        = 3
	busyRecords           = 10_000
	busyTransactions      = 10
	transactionRecordsMax = 3_000
	transactionTime       = 100 * time.Millisecond
)

// busyChecks runs the client at full speed, with its default settings.
func (m *matrix) busyChecks(check func(string, func())) {
	// Without idempotence, too, a healthy cluster gives no reason to repeat a record.
	check("busy/idempotent", m.busyProducer)
	if client, ok := m.Client.(TransactionalClient); ok {
		check("busy/transactional", func() { m.busyTransactional(client) })
	}
	for _, topic := range []string{"compacted", "transactional"} {
		check("busy/read-"+topic, func() { m.readLog(topic) })
	}
}

func (m *matrix) busyProducer() {
	topic := m.topic(busyPartitions)
	producer := m.DefaultProducer()
	count := flood(producer, topic, 0, busyRecords, limit)
	producer.Close()
	m.eachOnce(topic, count)
}

func (m *matrix) busyTransactional(client TransactionalClient) {
	topic := m.topic(busyPartitions)
	producer := client.DefaultTransactional("busy")
	count := 0
	for range busyTransactions {
		Must(producer.Begin())
		count += flood(producer, topic, count, transactionRecordsMax, transactionTime)
		Must(producer.End(true))
	}
	producer.Close()
	m.eachOnce(topic, count)
}

// flood sends records whose keys are their numbers, until the count or the time is reached. It returns
// their count when all are acknowledged.
func flood(producer Producer, topic string, first, most int, duration time.Duration) int {
	outcomes := make(chan error, most)
	count := 0
	for deadline := time.Now().Add(duration); count == 0 || count < most && time.Now().Before(deadline); count++ {
		// Random, because franz-go compresses by default, and would need a single batch.
		record := Record{Partition: Any, Key: []byte(strconv.Itoa(first + count)), Value: make([]byte, 1000)}
		Get(rand.Read(record.Value))
		producer.Send(topic, record, func(_ int32, _ int64, err error) { outcomes <- err })
	}
	timeout := time.After(limit)
	for range count {
		select {
		case err := <-outcomes:
			Must(err)
		case <-timeout:
			Require(false, "waited in vain: all records have an outcome")
		}
	}
	return count
}

func (m *matrix) eachOnce(topic string, count int) {
	last := map[int32]int{}
	// A key has one partition, so rising numbers in each rule out duplicates.
	for _, record := range m.readWithDefaults(topic, busyPartitions, count) {
		number := Get(strconv.Atoi(string(record.Key)))
		before, known := last[record.Partition]
		Require(!known || before < number, "%d follows %d", number, before)
		last[record.Partition] = number
	}
}

// readLog reads a topic that the runner has written.
func (m *matrix) readLog(topic string) {
	keys := strings.Fields(string(Get(os.ReadFile(filepath.Join(os.Getenv("KLAMM_SCRATCH"), topic+".keys")))))
	var found []string
	for _, record := range m.readWithDefaults(topic, 1, len(keys)) {
		found = append(found, string(record.Key))
	}
	Same(keys, found, "keys")
}

func (m *matrix) readWithDefaults(topic string, partitions int32, count int) []Record {
	records := make(chan Record, count)
	defer m.DefaultConsumer(topic, partitions, func(record Record) {
		select {
		case records <- record:
		default: // The reader has enough, and must not keep the consumer from closing.
		}
	})()
	var found []Record
	timeout := time.After(limit)
	for len(found) < count {
		select {
		case record := <-records:
			found = append(found, record)
		case <-timeout:
			Require(false, "found %d records of %d", len(found), count)
		}
	}
	return found
}
