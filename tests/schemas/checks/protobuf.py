"""Klamm's texts and descriptors of Protobuf files mean the same as the files, according to protoc.

The files are those in `protos`, and Google's common ones from the package `googleapis-common-protos`."""

import base64
import functools
import sysconfig
from pathlib import Path

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from grpc_tools import protoc

from judges import ask_java, ask_klamm
from runner.suite import scratch

PACKAGES = Path(sysconfig.get_path("purelib"))
FOLDERS = [Path(__file__).resolve().parents[1] / "protos", PACKAGES, PACKAGES / "grpc_tools/_proto"]


def test_a_printed_file_compiles_to_the_same_descriptor():
    for name, answer in answers().items():
        original = meaning(name, compile_file(name)[-1])
        assert meaning(name, compile_file(name, answer["old"]["canonical"])[-1]) == original, name
        # protoc refuses a text that declares the entry of a map.
        for side in ("old",) if has_message_behind_map(answer) else ("old", "new"):
            assert meaning(name, compile_file(name, answer[side]["normalized"])[-1]) == original, name
    return f"{len(answers())} files"


def test_the_descriptor_of_a_file_is_that_of_protoc():
    for name, answer in answers().items():
        for side in ("old", "new"):
            ours = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(answer[side]["serialized"]))
            ours.name = name
            assert meaning(name, ours) == meaning(name, compile_file(name)[-1]), name


def test_a_file_and_its_descriptor_are_one_schema():
    for name, answer in answers().items():
        assert answer["backward"] and answer["forward"], name
        assert answer["equivalent"] != has_message_behind_map(answer), name
        assert (answer["old"]["normalized"] == answer["new"]["normalized"]) == answer["equivalent"], name


def test_the_parser_of_java_clients_reads_the_printed_files():
    sides = [answer[side] for answer in answers().values() for side in ("old", "new")]
    texts = [side[form] for side in sides for form in ("canonical", "normalized")]
    for text, error in zip(texts, ask_java("WireJudge", texts), strict=True):
        assert error is None, f"{error}\n{text}"


@functools.cache
def answers():
    """Returns Klamm's answer for each file, whose text is the old schema, and whose descriptor is the new one."""
    names = [file.name for file in FOLDERS[0].iterdir()]
    names += [str(file.relative_to(PACKAGES)) for file in (PACKAGES / "google").rglob("*.proto")]
    assert len(names) > 50
    answers = dict(zip(names, ask_klamm([pair(name) for name in names]), strict=True))
    errors = {name: answer[side].get("error") for name, answer in answers.items() for side in ("old", "new")}
    assert all("backward" in answer for answer in answers.values()), [item for item in errors.items() if item[1]]
    return answers


def has_message_behind_map(answer):
    """Such a message has another position in the descriptor than in the text, so its records differ."""
    return "map_entry = true" in answer["new"]["canonical"]


def pair(name):
    *imported, own = compile_file(name)
    return {
        "kind": "PROTOBUF",
        "old": read(name),
        "new": base64.b64encode(own.SerializeToString()).decode(),
        "references": [{"name": file.name, "text": read(file.name)} for file in imported],
    }


def read(name):
    return next((folder / name).read_text() for folder in FOLDERS if (folder / name).exists())


@functools.cache
def compile_file(name, text=None):
    """Returns the descriptors of a file's imports, followed by its own. `text` replaces its content."""
    folder = scratch()
    (folder / name).parent.mkdir(parents=True, exist_ok=True)
    (folder / name).write_text(text or read(name))
    includes = [f"-I{include}" for include in [folder, *FOLDERS]]
    assert protoc.main(["protoc", *includes, "--include_imports", f"-o{folder}/set", name]) == 0, text or name
    return descriptor_pb2.FileDescriptorSet.FromString((folder / "set").read_bytes()).file


def meaning(name, file):
    """Loads a descriptor as a client would. Returns it with its options decoded, and without meaningless orders."""
    pool = descriptor_pool.DescriptorPool()
    for loaded in [*compile_file("google/protobuf/descriptor.proto"), *compile_file(name)[:-1], file]:
        pool.Add(loaded)
    decoder = message_factory.GetMessageClass(pool.FindMessageTypeByName("google.protobuf.FileDescriptorProto"))
    file = decoder.FromString(file.SerializeToString())
    public = sorted(file.dependency[index] for index in file.public_dependency)
    file.ClearField("public_dependency")
    file.dependency.sort()
    for method in (method for service in file.service for method in service.method):
        # protoc gives a method empty options if it ends with `{}` instead of `;`.
        method.options.SetInParent()
    sort_declarations(file, file.message_type)
    return f"{public}\n{file}"


def sort_declarations(scope, messages):
    scope.extension.sort(key=lambda field: field.name)
    for enum in scope.enum_type:
        default = enum.value[0].name
        enum.value.sort(key=lambda value, default=default: (value.name != default, value.name))
        sort_reserved(enum)
    messages.sort(key=lambda message: message.name if message.options.map_entry else "")
    for message in messages:
        oneofs = [oneof.name for oneof in message.oneof_decl]
        for field in message.field:
            if field.HasField("oneof_index"):
                field.oneof_index = sorted(oneofs).index(oneofs[field.oneof_index])
        message.oneof_decl.sort(key=lambda oneof: oneof.name)
        message.field.sort(key=lambda field: field.number)
        sort_reserved(message)
        sort_declarations(message, message.nested_type)


def sort_reserved(declared):
    declared.reserved_range.sort(key=lambda reserved: reserved.start)
    declared.reserved_name.sort()
