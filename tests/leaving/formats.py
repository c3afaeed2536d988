"""Writes the record formats 0 to 2, and reads the formats 0 and 1 as strictly as any old client."""

import gzip
import io
import struct
import zlib
from compression import zstd
from typing import NamedTuple

import cramjam
from crc32c import crc32c
from wire import decode, encode
from xxhash import xxh32_intdigest

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
OLD_CODECS = CODECS[:4]
NO_TIME = -1

_CODEC_BITS = 7
_APPEND_TIME_BIT = 8
_TRANSACTION_BIT = 16
_SNAPPY_HEADER = b"\x82SNAPPY\0" + struct.pack(">ii", 1, 1)


class Record(NamedTuple):
    key: bytes | None
    value: bytes | None
    time: int = NO_TIME


class Fetched(NamedTuple):
    offset: int
    format: int
    codec: str
    has_append_time: bool
    time: int
    key: bytes | None
    value: bytes | None


class Entries(NamedTuple):
    """The records of one partition in a response."""

    records: list[Fetched]
    # The size of each whole entry.
    sizes: list[int]
    # The bytes after the last whole entry.
    rest: int


class Producer(NamedTuple):
    id: int = -1
    epoch: int = -1
    sequence: int = -1


def old_batch(magic, codec, records, offsets=None):
    """Returns an entry for each record, or a single one that contains them compressed."""
    offsets = offsets or range(len(records))
    numbered = zip(offsets, records, strict=True)
    entries = b"".join(entry(magic, 0, offset, record) for offset, record in numbered)
    if codec == "none":
        return entries
    wrapper = Record(None, compress(magic, codec, entries), max(record.time for record in records))
    return entry(magic, CODECS.index(codec), offsets[-1], wrapper)


def entry(magic, attributes, offset, record):
    time = encode("i64", record.time) if magic else b""
    body = bytes([magic, attributes]) + time + encode("bytes", record.key) + encode("bytes", record.value)
    return encode("i64", offset) + encode("bytes", zlib.crc32(body).to_bytes(4) + body)


def current_batch(codec, records, producer=None):
    """Returns a batch in format 2, whose records have a header. With a producer, it belongs to a transaction."""
    first = records[0].time
    content = b""
    for number, record in enumerate(records):
        fields = b"\0" + _varint(record.time - first) + _varint(number) + _sized(record.key) + _sized(record.value)
        content += _sized(fields + _varint(1) + _sized(b"origin") + _sized(b"test"))
    attributes = CODECS.index(codec) | (_TRANSACTION_BIT if producer else 0)
    last = max(record.time for record in records)
    body = struct.pack(">hiqqqhii", attributes, len(records) - 1, first, last, *(producer or Producer()), len(records))
    body += compress(2, codec, content)
    return encode("i64", 0) + encode("bytes", struct.pack(">ibI", -1, 2, crc32c(body)) + body)


def compress(magic, codec, content):
    match codec:
        case "gzip":
            return gzip.compress(content)
        case "snappy":
            return _SNAPPY_HEADER + encode("bytes", bytes(cramjam.snappy.compress_raw(content)))
        case "lz4":
            # Independent blocks of at most 64 KiB, which is all that Kafka reads.
            frame = b"\x04\x22\x4d\x18\x60\x40"
            frame += _lz4_checksum(magic, frame)
            for start in range(0, len(content), 1 << 16):
                part = content[start : start + (1 << 16)]
                block = bytes(cramjam.lz4.compress_block(part, store_size=False))
                if len(block) < len(part):
                    frame += len(block).to_bytes(4, "little") + block
                else:
                    frame += (len(part) | 1 << 31).to_bytes(4, "little") + part
            return frame + bytes(4)
        case "zstd":
            return zstd.compress(content)
    return content


def read(content):
    """Clients treat null like no records, and Kafka sends either."""
    content = content or b""
    records, sizes = [], []
    stream = io.BytesIO(content)
    while len(header := stream.read(12)) == 12:
        offset, size = struct.unpack(">qi", header)
        if len(body := stream.read(size)) < size:
            break
        records += _records_of(offset, body)
        sizes.append(len(header) + size)
    return Entries(records, sizes, len(content) - sum(sizes))


def _records_of(offset, body):
    checksum, magic, attributes = struct.unpack_from(">IBB", body)
    assert magic in (0, 1), f"the entry at {offset} has format {magic}"
    assert checksum == zlib.crc32(body[4:]), f"the entry at {offset} has a wrong checksum"
    stream = io.BytesIO(body[6:])
    time = decode("i64", stream) if magic else NO_TIME
    key = decode("bytes", stream)
    value = decode("bytes", stream)
    assert not stream.read(), f"the entry at {offset} has too many bytes"
    codec = CODECS[attributes & _CODEC_BITS]
    outer = Fetched(offset, magic, codec, bool(attributes & _APPEND_TIME_BIT), time, key, value)
    if codec == "none":
        return [outer]

    inner = read(_decompress(magic, codec, value))
    assert inner.records and not inner.rest, f"the entry at {offset} does not contain whole records"
    assert all((record.format, record.codec) == (magic, "none") for record in inner.records), inner
    # Format 0 has the real offsets inside. In format 1 they are relative, and the wrapper has the last one.
    base = offset - inner.records[-1].offset
    assert magic == 1 or base == 0, f"the entry at {offset} ends at {inner.records[-1].offset}"
    return [
        outer._replace(
            offset=base + record.offset,
            time=time if outer.has_append_time else record.time,
            key=record.key,
            value=record.value,
        )
        for record in inner.records
    ]


def _decompress(magic, codec, content):
    if codec == "gzip":
        return gzip.decompress(content)
    if codec == "snappy":
        assert content.startswith(_SNAPPY_HEADER), "Java's old consumer needs the header of snappy-java"
        stream = io.BytesIO(content.removeprefix(_SNAPPY_HEADER))
        blocks = []
        while stream.tell() < len(content) - len(_SNAPPY_HEADER):
            blocks.append(bytes(cramjam.snappy.decompress_raw(decode("bytes", stream))))
        return b"".join(blocks)
    assert codec == "lz4", f"format {magic} has no {codec}"
    header = content[:6]
    assert header[4] & 0x28 == 0x20, "old consumers need independent blocks, and no content size"
    assert content[6:7] == _lz4_checksum(magic, header), f"the LZ4 header's checksum is not that of format {magic}"
    return bytes(cramjam.lz4.decompress(header + _lz4_checksum(1, header) + content[7:]))


def _lz4_checksum(magic, header):
    """In format 0, Kafka includes the frame's first four bytes by mistake (KIP-57)."""
    return bytes([xxh32_intdigest(header[4:] if magic else header) >> 8 & 0xFF])


def _varint(number):
    number = number << 1 ^ number >> 63
    encoded = bytearray()
    while number >= 0x80:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes([*encoded, number])


def _sized(content):
    return _varint(-1) if content is None else _varint(len(content)) + content
