package main

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"klamm.example/conformance/checks"
)

const (
	loadPartitions = 6
	// aheadMax is the number of records that the producer may be ahead of the consumers.
	aheadMax = 20_000
)

// load sends numbered records as fast as the consumers read them.
type load struct {
	sent, read, failed atomic.Int64
	finish             func()
}

func startLoad(topic string) *load {
	l := &load{}
	producer := openWithDefaults(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	sending, stop := context.WithCancel(ctx)
	var sender sync.WaitGroup
	sender.Go(func() {
		for sending.Err() == nil {
			if l.sent.Load()-l.read.Load() > aheadMax {
				time.Sleep(time.Millisecond)
				continue
			}
			number := l.sent.Add(1) - 1
			value := binary.BigEndian.AppendUint64(nil, uint64(number))
			record := &kgo.Record{Topic: topic, Partition: int32(number % loadPartitions), Value: value}
			producer.Produce(ctx, record, func(_ *kgo.Record, err error) {
				if err != nil {
					l.failed.Add(1)
				}
			})
		}
	})
	l.finish = func() {
		stop()
		sender.Wait()
		checks.Must(producer.Flush(ctx))
		producer.Close()
		checks.Same(int64(0), l.failed.Load(), "records that could not be sent")
		checks.Await("all records are read", func() bool { return l.read.Load() >= l.sent.Load() })
	}
	return l
}

// killEachBroker kills the brokers one after the other, and with them every coordinator and leader.
func (l *load) killEachBroker() {
	for broker := 1; ; broker++ {
		goal := l.sent.Load() + aheadMax
		checks.Await("the consumers continue", func() bool { return l.read.Load() > goal })
		if broker > len(checks.Brokers) {
			return
		}
		checks.KillBroker(broker)
	}
}

// consumerGroupSurvivesKills checks that members of KIP-848 keep their partitions, and read each record once.
func (c *client) consumerGroupSurvivesKills() {
	const topic, members = "of-killed", 3
	checks.Must(c.CreateTopic(topic, loadPartitions, nil))
	l := startLoad(topic)
	var owned [members]atomic.Int64
	var changes, disorders atomic.Int64
	var positions [loadPartitions]atomic.Int64
	for member := range members {
		change := func(sign int) func(context.Context, *kgo.Client, map[string][]int32) {
			return func(_ context.Context, _ *kgo.Client, changed map[string][]int32) {
				owned[member].Add(int64(sign * len(changed[topic])))
				changes.Add(int64(len(changed[topic])))
			}
		}
		consumer := openWithDefaults(kgo.ConsumerGroup("killed"), kgo.ConsumeTopics(topic), kgo.ServerSideBalancer(),
			kgo.OnPartitionsAssigned(change(1)), kgo.OnPartitionsRevoked(change(-1)), kgo.OnPartitionsLost(change(-1)))
		defer consumer.Close()
		go func() {
			for fetches := consumer.PollFetches(ctx); !fetches.IsClientClosed(); fetches = consumer.PollFetches(ctx) {
				fetches.EachRecord(func(record *kgo.Record) {
					position := positions[record.Partition].Swap(record.Offset + 1)
					l.read.Add(record.Offset + 1 - position)
					if position != record.Offset {
						disorders.Add(1)
					}
				})
			}
		}()
	}
	checks.Await("each member has two partitions", func() bool {
		return owned[0].Load() == 2 && owned[1].Load() == 2 && owned[2].Load() == 2
	})
	described := checks.Get(c.admin.DescribeConsumerGroups(ctx, "killed"))["killed"]
	checks.Same(members, len(described.Members), "members of the consumer protocol")
	// Nobody commits while the partitions are first divided, so their new owners read them again.
	goal := l.sent.Load() + aheadMax
	checks.Await("the consumers catch up", func() bool { return l.read.Load() > goal })
	changes.Store(0)
	disorders.Store(0)
	l.killEachBroker()
	l.finish()
	checks.Same(int64(0), changes.Load(), "partitions that were assigned or revoked")
	checks.Same(int64(0), disorders.Load(), "records that were skipped or read again")
	checks.Must(c.DeleteTopic(topic))
}

// shareGroupSurvivesKills checks that the members of a share group get every record.
func (c *client) shareGroupSurvivesKills() {
	const name, members = "shared", 8
	checks.Must(c.CreateTopic(name, loadPartitions, nil))
	earliest := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")}
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{earliest},
	}}
	requester := openWithDefaults()
	defer requester.Close()
	checks.Same(int16(0), checks.Get(request.RequestWith(ctx, requester)).Resources[0].ErrorCode, "error of the setting")
	l := startLoad(name)
	var seen sync.Map
	for range members {
		consumer := openWithDefaults(kgo.ShareGroup(name), kgo.ConsumeTopics(name))
		defer consumer.Close()
		go func() {
			for fetches := consumer.PollFetches(ctx); !fetches.IsClientClosed(); fetches = consumer.PollFetches(ctx) {
				fetches.EachRecord(func(record *kgo.Record) {
					if _, isRepeated := seen.Swap(binary.BigEndian.Uint64(record.Value), true); !isRepeated {
						l.read.Add(1)
					}
					record.Ack(kgo.AckAccept)
				})
			}
		}()
	}
	l.killEachBroker()
	l.finish()
	checks.Must(c.DeleteTopic(name))
}
