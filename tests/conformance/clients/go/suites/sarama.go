package main

import (
	_ "embed"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"

	toxiproxy "github.com/Shopify/toxiproxy/v2"
	"github.com/rs/zerolog"
	"klamm.example/conformance/checks"
)

//go:embed testdata/cluster_test.go
var cluster []byte

// installSarama compiles a copy of the module. The tests are unchanged, but the helpers with fixed
// addresses and Docker commands are renamed, so that those of cluster_test.go take their place.
func installSarama() {
	source := filepath.Join(folder, "sarama")
	checks.Must(os.CopyFS(source, os.DirFS(download("github.com/IBM/sarama"))))
	for _, name := range []string{"setupToxiProxies", "startDockerTestBroker", "stopDockerTestBroker"} {
		replace(filepath.Join(source, "functional_test.go"), "func "+name+"(", "func _(")
	}
	checks.Must(os.WriteFile(filepath.Join(source, "klamm_cluster_test.go"), cluster, 0o644))
	compile("sarama", source, "-tags=functional", ".")
	listTests("sarama", filepath.Join(source, "functional_*_test.go"), func(string) bool { return true })
}

// saramaVariables starts Toxiproxy, with a proxy at the advertised address of each broker.
func saramaVariables() []string {
	server := toxiproxy.NewServer(toxiproxy.NewMetricsContainer(nil), zerolog.Nop())
	brokers := strings.Split(os.Getenv("KLAMM_BROKERS"), ",")
	for i, address := range strings.Split(os.Getenv("KLAMM_PROXIES"), ",") {
		proxy := toxiproxy.NewProxy(server, fmt.Sprint("kafka", i+1), address, brokers[i])
		checks.Must(server.Collection.Add(proxy, true))
	}
	return []string{
		"TOXIPROXY_ADDR=" + httptest.NewServer(server.Routes()).URL,
		"KLAMM_PROXIES=" + os.Getenv("KLAMM_PROXIES"),
		// The newest version that Sarama's own tests use. It selects the tests and the request versions.
		"KAFKA_VERSION=4.3.1",
		// Failed tests seldom name the broker's error. The client's log does.
		"DEBUG=true",
	}
}
