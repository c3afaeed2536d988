// Applications with Sarama 1.38 and kafka-go 0.4.47.
//
//	sarama VERSION write BROKERS TOPIC CODEC       writes the lines of its input
//	sarama VERSION read BROKERS TOPIC GROUP COUNT  prints this many values as a member of a group
//	sarama VERSION scan BROKERS TOPIC COUNT        prints the first values of a topic, without a group
//	sarama VERSION admin BROKERS TOPIC             prints what the admin client sees of a new topic
//	kafka-go default create|delete BROKERS TOPIC
//
// VERSION is Sarama's Config.Version, or `default`.
package main

import (
	"log"
	"os"
	"strconv"
	"strings"
)

func main() {
	library, version, action := os.Args[1], os.Args[2], os.Args[3]
	brokers, topic, rest := strings.Split(os.Args[4], ","), os.Args[5], os.Args[6:]
	switch library + " " + action {
	case "sarama write":
		write(configFor(version), brokers, topic, rest[0])
	case "sarama read":
		read(configFor(version), brokers, topic, rest[0], must(strconv.Atoi(rest[1])))
	case "sarama scan":
		scan(configFor(version), brokers, topic, must(strconv.Atoi(rest[0])))
	case "sarama admin":
		administer(configFor(version), brokers, topic)
	case "kafka-go create":
		create(brokers[0], topic)
	case "kafka-go delete":
		check(controller(brokers[0]).DeleteTopics(topic))
	default:
		log.Fatalf("%s cannot %s", library, action)
	}
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[Value any](value Value, err error) Value {
	check(err)
	return value
}
