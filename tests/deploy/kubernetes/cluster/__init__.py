"""A real Kubernetes, in namespaces that nothing else can reach."""
