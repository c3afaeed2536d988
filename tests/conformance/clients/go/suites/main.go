// Command suites runs the tests of franz-go or Sarama, and reports each one as a check. Its argument is
// franz-go, sarama, or install, which compiles the tests into the folder of this program.
package main

import (
	"os"
	"path/filepath"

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
