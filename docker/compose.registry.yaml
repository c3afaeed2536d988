# Opens the schema registry of the cluster in compose.yaml.
#
#   docker compose --file docker/compose.yaml --file docker/compose.registry.yaml up --build --detach
#
# Clients on this machine: http://localhost:8081, or the port in the variable REGISTRY_PORT
# Clients in the brokers' network: http://broker-1:8081,http://broker-2:8081,http://broker-3:8081
#
# This is a separate file because Docker would not start broker-1 on a machine where another registry has the port.

services:
  broker-1:
    ports:
      - "127.0.0.1:${REGISTRY_PORT:-8081}:8081"
    environment: &settings
      KLAMM_REGISTRY_LISTENERS: 0.0.0.0:8081
  broker-2:
    environment: *settings
  broker-3:
    environment: *settings
