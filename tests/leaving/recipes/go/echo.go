// After each pause, writes a record and reads it back. Arguments: ADDRESS MILLISECONDS...
//
// The test adds the function login, from docs/iam.md.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	ctx := context.Background()
	options, err := login(ctx)
	check(err)
	client, err := kgo.NewClient(append(options,
		kgo.SeedBrokers(os.Args[1]), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))...)
	check(err)
	defer client.Close()
	// A producer would retry a refused login forever.
	check(client.Ping(ctx))
	for number, pause := range os.Args[2:] {
		duration, err := time.ParseDuration(pause + "ms")
		check(err)
		time.Sleep(duration)
		check(client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte(strconv.Itoa(number))}).FirstErr())
		fetches := client.PollFetches(ctx)
		check(fetches.Err())
		for record := range fetches.RecordsAll() {
			fmt.Println("read", string(record.Value))
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
