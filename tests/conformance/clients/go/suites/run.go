package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"klamm.example/conformance/checks"
)

// outcome is the line with which a test or a subtest ends.
var outcome = regexp.MustCompile(`(?m)^\s*--- (PASS|SKIP): (\S+) `)

// run runs each test in a process of its own, so that a panic or a timeout ends only that test.
func run(suite string, variables []string) {
	for _, test := range strings.Fields(string(checks.Get(os.ReadFile(filepath.Join(folder, suite+".txt"))))) {
		if reason, found := exclusion(suite, test); found {
			checks.Skip(test, reason)
			continue
		}
		checks.Check(test, func() { judge(suite, test, execute(suite, test, variables)) })
	}
}

// execute returns the output of a test that has not failed.
func execute(suite, test string, variables []string) string {
	log := filepath.Join(os.Getenv("KLAMM_SCRATCH"), test+".log")
	stderr := checks.Get(os.Create(log))
	defer stderr.Close()
	// The limit is below the runner's, so that the log gets the stacks of a test that hangs.
	command := exec.Command(filepath.Join(folder, suite+".test"), "-test.v", "-test.timeout=145s", "-test.run=^"+test+"$")
	// No other variables: none can name another broker, and without PATH a test cannot start Docker.
	command.Env, command.Stderr = variables, stderr
	// Tests can ask the runner to stop a broker.
	command.Stdin, command.ExtraFiles = os.Stdin, []*os.File{os.Stdout}
	output, err := command.Output()
	checks.Get(stderr.Write(output))
	checks.Require(err == nil, "%v log=%s\n%s", err, log, output[max(0, len(output)-2000):])
	return string(output)
}

// judge requires that the test has passed, and that every subtest that skipped itself is excluded.
func judge(suite, test, output string) {
	passed := false
	for _, line := range outcome.FindAllStringSubmatch(output, -1) {
		name := line[2]
		if line[1] == "PASS" {
			passed = passed || name == test
			continue
		}
		reason, found := exclusion(suite, name)
		checks.Require(found, "%s skipped itself, and excluded.go has no reason\n%s", name, output)
		checks.Skip(name, reason)
	}
	checks.Require(passed, "the test did not run\n%s", output)
}
