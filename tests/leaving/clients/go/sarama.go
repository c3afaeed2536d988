package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/Shopify/sarama"
)

func configFor(version string) *sarama.Config {
	config := sarama.NewConfig()
	if version != "default" {
		config.Version = must(sarama.ParseKafkaVersion(version))
	}
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	sarama.Logger = log.New(os.Stderr, "", log.Lmicroseconds)
	return config
}

func write(config *sarama.Config, brokers []string, topic, codec string) {
	check(config.Producer.Compression.UnmarshalText([]byte(codec)))
	var records []*sarama.ProducerMessage
	for value := range strings.FieldsSeq(string(must(io.ReadAll(os.Stdin)))) {
		records = append(records, &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(value)})
	}
	check(must(sarama.NewSyncProducer(brokers, config)).SendMessages(records))
}

// A member leaves the commits to Sarama, which reports no error if they fail.
type member struct {
	left atomic.Int64
	stop func()
}

func (*member) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*member) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (m *member) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for record := range claim.Messages() {
		fmt.Println(string(record.Value))
		session.MarkMessage(record, "")
		if m.left.Add(-1) == 0 {
			m.stop()
		}
	}
	return nil
}

func read(config *sarama.Config, brokers []string, topic, name string, count int) {
	group := must(sarama.NewConsumerGroup(brokers, name, config))
	running, stop := context.WithCancel(context.Background())
	handler := &member{stop: stop}
	handler.left.Store(int64(count))
	for running.Err() == nil {
		check(group.Consume(running, []string{topic}, handler))
	}
	check(group.Close())
}

func scan(config *sarama.Config, brokers []string, topic string, count int) {
	consumer := must(sarama.NewConsumer(brokers, config))
	values := make(chan []byte)
	for _, partition := range must(consumer.Partitions(topic)) {
		records := must(consumer.ConsumePartition(topic, partition, sarama.OffsetOldest)).Messages()
		go func() {
			for record := range records {
				values <- record.Value
			}
		}()
	}
	for range count {
		fmt.Println(string(<-values))
	}
}

// Repeats a question until the broker that answers knows of the last change.
func eventually(isTrue func() bool) {
	for !isTrue() {
		time.Sleep(50 * time.Millisecond)
	}
}

func administer(config *sarama.Config, brokers []string, topic string) {
	admin := must(sarama.NewClusterAdmin(brokers, config))
	var seen struct {
		Settings     map[string]*string
		Replicas     int
		Allowed      []string
		DeletedAcls  int
		StoredCopies int
	}

	settings := map[string]*string{"retention.ms": new("3600000")}
	check(admin.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: 2, ReplicationFactor: 3, ConfigEntries: settings}, false))
	eventually(func() bool {
		detail, exists := must(admin.ListTopics())[topic]
		seen.Settings, seen.Replicas = detail.ConfigEntries, int(detail.ReplicationFactor)
		return exists && len(detail.ConfigEntries) > 0
	})

	resource := sarama.Resource{ResourceType: sarama.AclResourceTopic, ResourceName: topic}
	rule := sarama.Acl{Principal: "User:billing", Host: "*", Operation: sarama.AclOperationRead, PermissionType: sarama.AclPermissionAllow}
	filter := sarama.AclFilter{ResourceType: sarama.AclResourceTopic, ResourceName: &topic, Operation: sarama.AclOperationAny, PermissionType: sarama.AclPermissionAny}
	check(admin.CreateACL(resource, rule))
	eventually(func() bool {
		for _, listed := range must(admin.ListAcls(filter)) {
			for _, acl := range listed.Acls {
				seen.Allowed = append(seen.Allowed, acl.Principal)
			}
		}
		return len(seen.Allowed) > 0
	})
	seen.DeletedAcls = len(must(admin.DeleteACL(filter, false)))

	nodes, _, err := admin.DescribeCluster()
	check(err)
	eventually(func() bool {
		seen.StoredCopies = 0
		for _, node := range nodes {
			for _, directory := range must(admin.DescribeLogDirs([]int32{node.ID()}))[node.ID()] {
				for _, stored := range directory.Topics {
					if stored.Topic == topic {
						seen.StoredCopies += len(stored.Partitions)
					}
				}
			}
		}
		return seen.StoredCopies >= 6
	})

	check(admin.DeleteTopic(topic))
	check(json.NewEncoder(os.Stdout).Encode(seen))
}
