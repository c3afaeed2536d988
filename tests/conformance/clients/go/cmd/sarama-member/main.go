// Command sarama-member reads as a member of a group until SIGTERM, and writes a line for each record. The arguments are
// the brokers, the topic, a file for the lines, and the group.
//
// It keeps Sarama's default retries, and ends at the first error of Consume, as many applications do.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/IBM/sarama"
)

func main() {
	brokers := strings.Split(os.Args[1], ",")
	topics := []string{os.Args[2]}
	lines, err := os.Create(os.Args[3])
	check(err)

	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	group, err := sarama.NewConsumerGroup(brokers, os.Args[4], config)
	check(err)

	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	for running.Err() == nil {
		if err := group.Consume(running, topics, printer{lines}); running.Err() == nil {
			check(err)
		}
	}
	check(group.Close())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

type printer struct{ lines *os.File }

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (p printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for record := range claim.Messages() {
		_, err := fmt.Fprintf(p.lines, "%d %d %s\n", record.Partition, record.Offset, record.Value)
		check(err)
		session.MarkMessage(record, "")
	}
	return nil
}
