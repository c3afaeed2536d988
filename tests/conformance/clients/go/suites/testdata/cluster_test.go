// This file is compiled with Sarama's functional tests, and gives them the runner's cluster.

package sarama

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/IBM/sarama/internal/toxiproxy"
)

var conformanceRunner = os.NewFile(3, "runner")

func setupToxiProxies(env *testEnvironment, endpoint string) (err error) {
	env.ToxiproxyClient = toxiproxy.NewClient(endpoint)
	env.KafkaBrokerAddrs = strings.Split(os.Getenv("KLAMM_PROXIES"), ",")
	env.Proxies = map[string]*toxiproxy.Proxy{}
	for i := 0; i < len(env.KafkaBrokerAddrs) && err == nil; i++ {
		name := fmt.Sprint("kafka", i+1)
		env.Proxies[name], err = env.ToxiproxyClient.Proxy(name)
	}
	return err
}

func startDockerTestBroker(context.Context, int32) error { return askRunner(`{"broker": "up"}`) }

func stopDockerTestBroker(_ context.Context, id int32) error {
	return askRunner(fmt.Sprintf(`{"down": %d}`, id))
}

func askRunner(line string) error {
	if _, err := fmt.Fprintln(conformanceRunner, line); err != nil {
		return err
	}
	_, err := fmt.Scanf("ready\n")
	return err
}
