package main

import (
	"net"
	"strconv"

	"github.com/segmentio/kafka-go"
)

// Connects as the library's README does it. Conn uses version 0 of CreateTopics and DeleteTopics.
func controller(address string) *kafka.Conn {
	broker := must(must(kafka.Dial("tcp", address)).Controller())
	return must(kafka.Dial("tcp", net.JoinHostPort(broker.Host, strconv.Itoa(broker.Port))))
}

func create(address, topic string) {
	settings := []kafka.ConfigEntry{{ConfigName: "retention.ms", ConfigValue: "3600000"}}
	wanted := kafka.TopicConfig{Topic: topic, NumPartitions: 2, ReplicationFactor: 3, ConfigEntries: settings}
	check(controller(address).CreateTopics(wanted))
}
