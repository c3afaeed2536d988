"""The servers and clients that several Python suites and benchmarks use.

    process    background processes and free ports
    network    network namespaces that stand for availability zones
    cluster    brokers, and `klamm` commands against them
    records    numbered records, written and read with librdkafka
    store      a bucket or a directory for an archive
    duck       DuckDB, which reads tables
    kafka      Kafka's command line tools
    release    the binary of an earlier release
    install    Kafka's jars, a Kafka Streams application, and clients in Go

Unlike `runner`, most of these modules need packages. A suite lists them in its own `requirements.txt`.
"""
