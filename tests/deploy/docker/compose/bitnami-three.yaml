x-settings: &settings
  KAFKA_KRAFT_CLUSTER_ID: AAAAAAAAAAAAAAAAAAAAAg
  KAFKA_CFG_PROCESS_ROLES: controller,broker
  KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
  KAFKA_CFG_INTER_BROKER_LISTENER_NAME: PLAINTEXT
  KAFKA_CFG_LISTENERS: CONTROLLER://:9093,PLAINTEXT_HOST://:9094,PLAINTEXT://:9092
  KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 0@kafka-0:9093,1@kafka-1:9093,2@kafka-2:9093

services:
  kafka-0:
    image: klamm
    ports: ["9001:9094"]
    volumes: ["kafka-0:/bitnami/kafka"]
    environment:
      <<: *settings
      KAFKA_CFG_NODE_ID: 0
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://:9092,PLAINTEXT_HOST://localhost:9001
  kafka-1:
    image: klamm
    ports: ["9002:9094"]
    volumes: ["kafka-1:/bitnami/kafka"]
    environment:
      <<: *settings
      KAFKA_CFG_NODE_ID: 1
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://:9092,PLAINTEXT_HOST://localhost:9002
  kafka-2:
    image: klamm
    ports: ["9003:9094"]
    volumes: ["kafka-2:/bitnami/kafka"]
    environment:
      <<: *settings
      KAFKA_CFG_NODE_ID: 2
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://:9092,PLAINTEXT_HOST://localhost:9003

volumes:
  kafka-0:
  kafka-1:
  kafka-2:
