// Command suites runs the tests of franz-go or Sarama, and reports each one as a check. Its argument is
// franz-go, sarama, or install, which compiles the tests into the folder of this program.
package main

import (
	"os"
	"path/filepath"
	"strings"

	"klamm.example/conformance/checks"
)

var folder = filepath.Dir(checks.Get(os.Executable()))

func main() {
	switch os.Args[1] {
	case "install":
		installFranzGo()
		installSarama()
		return
	case "franz-go":
		run("franz-go", franzGoVariables())
	case "sarama":
		run("sarama", saramaVariables())
	}
	checks.Done()
}

func installFranzGo() {
	source := filepath.Join(download("github.com/twmb/franz-go"), "pkg/kgo")
	compile("franz-go", ".", "github.com/twmb/franz-go/pkg/kgo")
	// The other tests are unit tests. They never reach a broker, and some dial made-up addresses.
	listTests("franz-go", filepath.Join(source, "*_test.go"), func(test string) bool {
		return strings.Contains(test, "newTestClient(") || strings.Contains(test, "scramSeeds")
	})
}

func franzGoVariables() []string {
	return []string{
		"KGO_SEEDS=" + os.Getenv("KLAMM_PLAINTEXT"),
		"KGO_TEST_SCRAM_SEEDS=" + strings.Join(checks.Brokers, ","),
		"KGO_TEST_SCRAM=" + checks.Login.User + ":" + checks.Login.Password + ":512",
		// A tenth of the default. The producer of TestTxnEtl commits after every 10,000.
		"KGO_TEST_RECORDS=50000",
	}
}
