"""Throwaway machines with Docker and containerd, for the suites `docker` and `kubernetes`."""
