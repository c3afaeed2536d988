x-settings: &settings
  CLUSTER_ID: AAAAAAAAAAAAAAAAAAAAAg
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
  KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 3
  KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 3
  KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 2
  KAFKA_LISTENERS: CONTROLLER://:9093,PLAINTEXT_HOST://:9094,PLAINTEXT://:9092
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
  KAFKA_LOG_DIRS: /tmp/kraft-combined-logs

services:
  kafka-1:
    image: klamm
    ports: ["9001:9094"]
    volumes: ["kafka-1:/tmp/kraft-combined-logs"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT_HOST://localhost:9001,PLAINTEXT://kafka-1:9092
  kafka-2:
    image: klamm
    ports: ["9002:9094"]
    volumes: ["kafka-2:/tmp/kraft-combined-logs"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT_HOST://localhost:9002,PLAINTEXT://kafka-2:9092
  kafka-3:
    image: klamm
    ports: ["9003:9094"]
    volumes: ["kafka-3:/tmp/kraft-combined-logs"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT_HOST://localhost:9003,PLAINTEXT://kafka-3:9092

volumes:
  kafka-1:
  kafka-2:
  kafka-3:
