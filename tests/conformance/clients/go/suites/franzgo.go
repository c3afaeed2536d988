package main

import (
	_ "embed"
	"os"
	"path/filepath"
	"strings"

	"klamm.example/conformance/checks"
)

//go:embed testdata/versions_test.go
var versions []byte

// installFranzGo compiles a copy of the module. The tests are unchanged, except for one race.
func installFranzGo() {
	module := filepath.Join(folder, "franz-go")
	checks.Must(os.CopyFS(module, os.DirFS(download("github.com/twmb/franz-go"))))
	source := filepath.Join(module, "pkg/kgo")
	// Files are initialised in the order of their names, and helpers_test.go reads the brokers' addresses.
	checks.Must(os.WriteFile(filepath.Join(source, "klamm_versions_test.go"), versions, 0o644))
	// Test848RegexBrokerResolves stops at records from two topics, even if one is __consumer_offsets.
	const note = "seen[ft.Topic] = true"
	replace(filepath.Join(source, "consumer_test.go"), note, "if slices.Contains(want, ft.Topic) { "+note+" }")
	compile("franz-go", source, ".")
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
