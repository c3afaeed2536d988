package main

import "regexp"

// excluded lists all tests that do not run, as regular expressions for whole names. A subtest can be
// listed only if it skips itself.
var excluded = []struct{ suite, tests, reason string }{
	{"franz-go", `TestIssueProduceBrokerTooOldFailsRecords`,
		"skips itself if ApiVersions lists Produce v2, as Klamm and Apache Kafka 4 do for old librdkafka"},
	{"sarama", `TestJava.*|TestFuncJavaInterop.*`,
		"runs Kafka's scripts in a Docker container, and skips itself on any other cluster"},
	{"sarama", `TestFuncIdempotentBufferedSequence`,
		"searches the log of a Docker container for the name of a Java exception"},
	{"sarama", `TestReadOnlyAndAllCommittedMessages`,
		"always skips itself"},
}

func exclusion(suite, test string) (reason string, found bool) {
	for _, row := range excluded {
		if row.suite == suite && regexp.MustCompile("^("+row.tests+")$").MatchString(test) {
			return row.reason, true
		}
	}
	return "", false
}
