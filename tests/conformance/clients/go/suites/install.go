package main

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"klamm.example/conformance/checks"
)

var testFunction = regexp.MustCompile(`(?ms)^func (Test\w+)\(t \*testing\.T\).*?^}`)

// download returns the folder of a module, in the version of go.mod.
func download(module string) string {
	var found struct{ Dir string }
	checks.Must(json.Unmarshal(goCommand(".", "mod", "download", "-json", module), &found))
	return found.Dir
}

// replace changes the only place in a file that has this text. A new version of a module may lack it.
func replace(file, before, after string) {
	text := checks.Get(os.ReadFile(file))
	checks.Require(bytes.Count(text, []byte(before)) == 1, "%s does not have %q once", file, before)
	checks.Must(os.WriteFile(file, bytes.Replace(text, []byte(before), []byte(after), 1), 0o644))
}

// compile writes the test program SUITE.test.
func compile(suite, dir string, arguments ...string) {
	program := filepath.Join(folder, suite+".test")
	goCommand(dir, append([]string{"test", "-c", "-mod=readonly", "-vet=off", "-o", program}, arguments...)...)
}

// listTests writes SUITE.txt, with the names of the tests in these files whose source is wanted.
func listTests(suite, files string, wanted func(source string) bool) {
	var names []string
	for _, file := range checks.Get(filepath.Glob(files)) {
		for _, test := range testFunction.FindAllStringSubmatch(string(checks.Get(os.ReadFile(file))), -1) {
			if wanted(test[0]) {
				names = append(names, test[1])
			}
		}
	}
	checks.Require(len(names) > 0, "no tests in %s", files)
	checks.Must(os.WriteFile(filepath.Join(folder, suite+".txt"), []byte(strings.Join(names, "\n")), 0o644))
}

func goCommand(dir string, arguments ...string) []byte {
	command := exec.Command("go", arguments...)
	command.Dir, command.Stderr = dir, os.Stderr
	return checks.Get(command.Output())
}
