"""Requests and responses in the versions without tagged fields, as dictionaries.

A layout lists fields as `name:type`. `[…]` is an array of structures, or of values if it holds only a type. `name@2`
exists since version 2, and `name@0-1` only in these versions. Nothing here comes from Klamm's code.
"""

import functools
import io
import re
import socket
import struct
from typing import NamedTuple

from runner.programs import LIMIT_SECONDS

NUMBERS = {"bool": ">?", "i8": ">b", "i16": ">h", "i32": ">i", "i64": ">q"}
LENGTHS = {"str": "i16", "bytes": "i32"}


class Api(NamedTuple):
    name: str
    key: int
    request: str
    response: str


PRODUCE = Api(
    "Produce", 0,
    "transactional_id@3:str acks:i16 timeout:i32 topics:[name:str partitions:[index:i32 records:bytes]]",
    """topics:[name:str partitions:[index:i32 error:i16 offset:i64 append_time@2:i64 log_start@5:i64]]
    throttle@1:i32""",
)  # fmt: skip
FETCH = Api(
    "Fetch", 1,
    """replica:i32 wait:i32 min_bytes:i32 max_bytes@3:i32 isolation@4:i8
    topics:[name:str partitions:[index:i32 offset:i64 max_bytes:i32]]""",
    """throttle@1:i32 topics:[name:str partitions:[index:i32 error:i16 high_watermark:i64
    last_stable@4:i64 aborted@4:[producer:i64 offset:i64] records:bytes]]""",
)  # fmt: skip
LIST_OFFSETS = Api(
    "ListOffsets", 2,
    "replica:i32 topics:[name:str partitions:[index:i32 time:i64 count@0-0:i32]]",
    "topics:[name:str partitions:[index:i32 error:i16 offsets@0-0:[i64] time@1:i64 offset@1:i64]]",
)  # fmt: skip
METADATA = Api(
    "Metadata", 3,
    "topics:[str] creates@4:bool",
    """throttle@3:i32 brokers:[id:i32 host:str port:i32 rack@1:str] cluster@2:str controller@1:i32
    topics:[error:i16 name:str is_internal@1:bool
        partitions:[error:i16 index:i32 leader:i32 epoch@7:i32 replicas:[i32] in_sync:[i32] offline@5:[i32]]]""",
)  # fmt: skip
OFFSET_COMMIT = Api(
    "OffsetCommit", 8,
    """group:str generation:i32 member:str
    topics:[name:str partitions:[index:i32 offset:i64 time@1-1:i64 metadata:str]]""",
    "topics:[name:str partitions:[index:i32 error:i16]]",
)  # fmt: skip
OFFSET_FETCH = Api(
    "OffsetFetch", 9,
    "group:str topics:[name:str partitions:[i32]]",
    "topics:[name:str partitions:[index:i32 offset:i64 metadata:str error:i16]]",
)  # fmt: skip
FIND_COORDINATOR = Api(
    "FindCoordinator", 10,
    "name:str kind@1:i8",
    "throttle@1:i32 error:i16 message@1:str id:i32 host:str port:i32",
)  # fmt: skip
JOIN_GROUP = Api(
    "JoinGroup", 11,
    "group:str session:i32 member:str kind:str protocols:[name:str metadata:bytes]",
    "error:i16 generation:i32 protocol:str leader:str member:str members:[member:str metadata:bytes]",
)  # fmt: skip
SYNC_GROUP = Api(
    "SyncGroup", 14,
    "group:str generation:i32 member:str assignments:[member:str assignment:bytes]",
    "error:i16 assignment:bytes",
)  # fmt: skip
SASL_HANDSHAKE = Api("SaslHandshake", 17, "mechanism:str", "error:i16 mechanisms:[str]")
API_VERSIONS = Api("ApiVersions", 18, "", "error:i16 apis:[key:i16 min:i16 max:i16]")
CREATE_TOPICS = Api(
    "CreateTopics", 19,
    """topics:[name:str partitions:i32 replicas:i16 assignments:[index:i32 brokers:[i32]] settings:[name:str value:str]]
    timeout:i32 only_validates@1:bool""",
    "throttle@2:i32 topics:[name:str error:i16 message@1:str]",
)  # fmt: skip
DELETE_TOPICS = Api("DeleteTopics", 20, "topics:[str] timeout:i32", "topics:[name:str error:i16]")
DELETE_RECORDS = Api(
    "DeleteRecords", 21,
    "topics:[name:str partitions:[index:i32 offset:i64]] timeout:i32",
    "throttle:i32 topics:[name:str partitions:[index:i32 log_start:i64 error:i16]]",
)  # fmt: skip
INIT_PRODUCER_ID = Api(
    "InitProducerId", 22, "transactional_id:str timeout:i32", "throttle:i32 error:i16 producer:i64 epoch:i16"
)
OFFSET_FOR_LEADER_EPOCH = Api(
    "OffsetForLeaderEpoch", 23,
    "topics:[name:str partitions:[index:i32 epoch:i32]]",
    "topics:[name:str partitions:[error:i16 index:i32 epoch@1:i32 end:i64]]",
)  # fmt: skip
ADD_PARTITIONS_TO_TXN = Api(
    "AddPartitionsToTxn", 24,
    "transactional_id:str producer:i64 epoch:i16 topics:[name:str partitions:[i32]]",
    "throttle:i32 topics:[name:str partitions:[index:i32 error:i16]]",
)  # fmt: skip
END_TXN = Api("EndTxn", 26, "transactional_id:str producer:i64 epoch:i16 commits:bool", "throttle:i32 error:i16")
WRITE_TXN_MARKERS = Api(
    "WriteTxnMarkers", 27,
    "markers:[producer:i64 epoch:i16 commits:bool topics:[name:str partitions:[i32]] coordinator_epoch:i32]",
    "markers:[producer:i64 topics:[name:str partitions:[index:i32 error:i16]]]",
)  # fmt: skip

_RULE = "principal:str host:str operation:i8 permission:i8"
_ACL = f"kind:i8 name:str pattern@1:i8 {_RULE}"
DESCRIBE_ACLS = Api(
    "DescribeAcls", 29,
    _ACL,
    f"throttle:i32 error:i16 message:str resources:[kind:i8 name:str pattern@1:i8 acls:[{_RULE}]]",
)  # fmt: skip
CREATE_ACLS = Api("CreateAcls", 30, f"acls:[{_ACL}]", "throttle:i32 results:[error:i16 message:str]")
DELETE_ACLS = Api(
    "DeleteAcls", 31,
    f"filters:[{_ACL}]",
    f"throttle:i32 results:[error:i16 message:str acls:[error:i16 message:str {_ACL}]]",
)  # fmt: skip
DESCRIBE_CONFIGS = Api(
    "DescribeConfigs", 32,
    "resources:[kind:i8 name:str settings:[str]] with_synonyms@1:bool",
    """throttle:i32 resources:[error:i16 message:str kind:i8 name:str
    settings:[name:str value:str is_read_only:bool is_default@0-0:bool source@1:i8 is_sensitive:bool
        synonyms@1:[name:str value:str source:i8]]]""",
)  # fmt: skip
ALTER_REPLICA_LOG_DIRS = Api(
    "AlterReplicaLogDirs", 34,
    "directories:[path:str topics:[name:str partitions:[i32]]]",
    "throttle:i32 topics:[name:str partitions:[index:i32 error:i16]]",
)  # fmt: skip
DESCRIBE_LOG_DIRS = Api(
    "DescribeLogDirs", 35,
    "topics:[name:str partitions:[i32]]",
    """throttle:i32
    directories:[error:i16 path:str topics:[name:str partitions:[index:i32 size:i64 lag:i64 is_future:bool]]]""",
)  # fmt: skip
SASL_AUTHENTICATE = Api("SaslAuthenticate", 36, "login:bytes", "error:i16 message:str reply:bytes")

_TOKEN = "owner_kind:str owner:str issued:i64 expires:i64 ends:i64 id:str hmac:bytes"
_USERS = "[kind:str name:str]"
CREATE_TOKEN = Api("CreateDelegationToken", 38, f"renewers:{_USERS} lifetime:i64", f"error:i16 {_TOKEN} throttle:i32")
RENEW_TOKEN = Api("RenewDelegationToken", 39, "hmac:bytes period:i64", "error:i16 expires:i64 throttle:i32")
EXPIRE_TOKEN = Api("ExpireDelegationToken", 40, "hmac:bytes period:i64", "error:i16 expires:i64 throttle:i32")
DESCRIBE_TOKENS = Api(
    "DescribeDelegationToken", 41, f"owners:{_USERS}", f"error:i16 tokens:[{_TOKEN} renewers:{_USERS}] throttle:i32"
)


class Connection:
    def __init__(self, port, client="old-client"):
        self._socket = socket.create_connection(("127.0.0.1", port), LIMIT_SECONDS)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._input = self._socket.makefile("rb")
        self._client = client
        self._sent = 0

    def ask(self, api, version, /, **fields):
        """Returns the response, or `None` if the broker closes the connection."""
        self.send(api, version, **fields)
        return self.receive(api, version)

    def send(self, api, version, /, **fields):
        self.send_body(api.key, version, encode(parse(api.request, version), fields))

    def send_body(self, key, version, body):
        self._sent += 1
        header = struct.pack(">hhi", key, version, self._sent) + encode("str", self._client)
        self._socket.sendall(encode("bytes", header + body))

    def receive(self, api, version):
        if not (frame := self.receive_frame()):
            return None
        response = decode(parse(api.response, version), frame)
        assert not frame.read(), f"the response to {api.name} {version} has too many bytes"
        return response

    def receive_frame(self):
        """Returns the body of the next response as a stream, or `None` if the broker closes the connection."""
        try:
            size = self._input.read(4)
        except ConnectionResetError:
            return None
        if not size:
            return None
        frame = io.BytesIO(self._input.read(int.from_bytes(size)))
        assert decode("i32", frame) == self._sent, "the response belongs to another request"
        return frame

    def close(self):
        self._input.close()
        self._socket.close()


@functools.cache
def parse(layout, version):
    """Returns the type of a layout. A type is a name, a dictionary of types, or a list with the type of its items."""
    words = iter(re.findall(r"[\w@-]+:?|[][]", layout))

    def structure():
        fields = {}
        for word in words:
            if word == "]":
                break
            if not word.endswith(":"):
                next(words)
                return word
            name, first, last = re.fullmatch(r"(\w+)@?(\d*)-?(\d*):", word).groups()
            kind = next(words)
            kind = [structure()] if kind == "[" else kind
            if int(first or 0) <= version <= int(last or version):
                fields[name] = kind
        return fields

    return structure()


def encode(kind, value):
    match kind:
        case dict():
            return b"".join(encode(field, value[name]) for name, field in kind.items())
        case [item]:
            if value is None:
                return encode("i32", -1)
            return encode("i32", len(value)) + b"".join(encode(item, element) for element in value)
        case "str" | "bytes":
            if value is None:
                return encode(LENGTHS[kind], -1)
            content = value.encode() if kind == "str" else value
            return encode(LENGTHS[kind], len(content)) + content
    return struct.pack(NUMBERS[kind], value)


def decode(kind, stream):
    match kind:
        case dict():
            return {name: decode(field, stream) for name, field in kind.items()}
        case [item]:
            count = decode("i32", stream)
            return None if count < 0 else [decode(item, stream) for _ in range(count)]
        case "str" | "bytes":
            size = decode(LENGTHS[kind], stream)
            if size < 0:
                return None
            content = stream.read(size)
            assert len(content) == size, "a field is cut off"
            return content.decode() if kind == "str" else content
    return struct.unpack(NUMBERS[kind], stream.read(struct.calcsize(NUMBERS[kind])))[0]
