package kgo

// Some tests skip themselves unless an earlier test has asked the broker for its versions. Each test
// runs in a process of its own, so this asks first.
func init() { adm() }
