"""The requests of the comparison with Kafka 3.9. Each case takes a `Pair`.

records    Produce 0 to 2, Fetch 0 to 3 and ListOffsets 0
admin      the other versions that Kafka 4 has removed
"""
