"""Orders, and their schema in each language. It references the schema of a customer."""

import base64
import functools
import importlib
import sys
from pathlib import Path
from typing import NamedTuple

from grpc_tools import protoc

from runner.suite import scratch

SOURCES = Path(__file__).parent / "shop"
SUFFIXES = {"AVRO": "avsc", "PROTOBUF": "proto", "JSON": "json"}
LANGUAGES = list(SUFFIXES)
REFERENCE_NAMES = {"AVRO": "{}.Customer", "PROTOBUF": "{}_customer.proto", "JSON": "urn:example:{}:customer"}


def order(number):
    return {
        "id": number,
        "customer": {"name": f"customer {number}"},
        "state": "PAID",
        "tags": ["gift", "express"],
        "prices": {"tea": 2.5},
        "note": "5 € off",
    }


class Topic(NamedTuple):
    """A topic with schemas that no other topic has: its name is their namespace."""

    name: str
    language: str
    schema: str
    customer_schema: str
    customer_reference: str
    customer_subject: str
    # For Protobuf: protoc's descriptors of both files, in base64.
    descriptors: str

    @property
    def subject(self):
        return f"{self.name}-value"

    @property
    def message_class(self):
        return importlib.import_module(f"{self.name}_order_pb2").Order


@functools.cache
def topic(prefix, language):
    name = f"{prefix}_{language.lower()}"
    files = SOURCES.glob(f"*.{SUFFIXES[language]}")
    texts = {file.stem: file.read_text("utf-8").replace("shop", name) for file in files}
    return Topic(
        name=name,
        language=language,
        schema=texts["order"],
        customer_schema=texts["customer"],
        customer_reference=REFERENCE_NAMES[language].format(name),
        # Protobuf's serializers name the subject after the file.
        customer_subject=f"{name}_customer.{SUFFIXES[language]}",
        descriptors=_compile(name, texts) if language == "PROTOBUF" else "",
    )


def _compile(name, texts):
    """Generates Python's modules, and returns the descriptors."""
    folder = scratch()
    for stem, text in texts.items():
        (folder / f"{name}_{stem}.proto").write_text(text, "utf-8")
    outputs = [f"--python_out={folder}", f"--descriptor_set_out={folder}/descriptors"]
    assert protoc.main(["protoc", f"-I{folder}", *outputs, *map(str, sorted(folder.iterdir()))]) == 0
    sys.path.append(str(folder))
    return base64.b64encode((folder / "descriptors").read_bytes()).decode()
