// Starts an image with Go's module, and runs a command against it.
package main

import (
	"context"
	"log"
	"os"
	"os/exec"

	"github.com/testcontainers/testcontainers-go/modules/kafka"
)

func main() {
	container, err := kafka.Run(context.Background(), os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	brokers, err := container.Brokers(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	command := exec.Command(os.Args[2], os.Args[3:]...)
	command.Env = append(os.Environ(), "KLAMM_BOOTSTRAP="+brokers[0])
	command.Stdout = os.Stdout
	command.Stderr = os.Stderr
	if err := command.Run(); err != nil {
		log.Fatal(err)
	}
}
