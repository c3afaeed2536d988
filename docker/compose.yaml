# A cluster of three brokers, each with its own volume.
#
#   docker compose --file docker/compose.yaml up --build --detach
#
# Clients on this machine: --bootstrap localhost:19092,localhost:19093,localhost:19094
# Clients in the brokers' network: --bootstrap broker-1:9092,broker-2:9092,broker-3:9092
# The console: http://localhost:8080
# The schema registry: see compose.registry.yaml

name: klamm

x-broker: &broker
  image: klamm
  restart: unless-stopped
  # Time for a clean shutdown.
  stop_grace_period: 1m

# Settings of all brokers. With empty volumes, the cluster starts once all three brokers have found each other.
x-settings: &settings
  KLAMM_LISTENERS: INSIDE://0.0.0.0:9092,OUTSIDE://0.0.0.0:19092
  KLAMM_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT
  KLAMM_LOG_DIRS: /data
  KLAMM_SEED_BROKERS: broker-1:9192,broker-2:9192,broker-3:9192
  KLAMM_PEER_LISTENER: 0.0.0.0:9192
  # Topics survive the loss of one broker and stay writable without it.
  KLAMM_DEFAULT_REPLICATION_FACTOR: "3"
  KLAMM_MIN_INSYNC_REPLICAS: "2"
  # Health and metrics; the port is not published.
  KLAMM_ADMIN_LISTENER: 0.0.0.0:9644
  KLAMM_HTTP_LISTENERS: 0.0.0.0:8080

services:
  broker-1:
    <<: *broker
    build:
      context: ..
      dockerfile: docker/Dockerfile
    hostname: broker-1
    ports:
      - "127.0.0.1:19092:19092"
      - "127.0.0.1:8080:8080"
    volumes:
      - broker-1:/data
    environment:
      <<: *settings
      KLAMM_PEER_ADVERTISED: broker-1:9192
      KLAMM_ADVERTISED_LISTENERS: INSIDE://broker-1:9092,OUTSIDE://localhost:19092

  broker-2:
    <<: *broker
    # broker-1 builds the image.
    depends_on: [broker-1]
    hostname: broker-2
    ports:
      - "127.0.0.1:19093:19092"
    volumes:
      - broker-2:/data
    environment:
      <<: *settings
      KLAMM_PEER_ADVERTISED: broker-2:9192
      KLAMM_ADVERTISED_LISTENERS: INSIDE://broker-2:9092,OUTSIDE://localhost:19093

  broker-3:
    <<: *broker
    depends_on: [broker-1]
    hostname: broker-3
    ports:
      - "127.0.0.1:19094:19092"
    volumes:
      - broker-3:/data
    environment:
      <<: *settings
      KLAMM_PEER_ADVERTISED: broker-3:9192
      KLAMM_ADVERTISED_LISTENERS: INSIDE://broker-3:9092,OUTSIDE://localhost:19094

volumes:
  broker-1:
  broker-2:
  broker-3:
