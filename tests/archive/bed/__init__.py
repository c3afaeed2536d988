"""The helpers that only the archive tests need. Those that other suites share are in `tests/harness`."""
