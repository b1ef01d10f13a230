"""Compares the xDS front end's trimmed .proto files with the descriptors that xds-protos builds from Envoy's."""

import importlib
import sys
from pathlib import Path

import pytest
from google.protobuf import descriptor_pb2, descriptor_pool
from servers import ROOT, run

PROTOS = ROOT / "server/frontends/xds/resources/proto"


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    """Our descriptors of other projects' packages. Theirs are in the default pool afterwards."""
    output = tmp_path_factory.mktemp("protos") / "descriptors"
    run(sys.executable, "-m", "grpc_tools.protoc", f"-I{PROTOS}", f"-o{output}", *PROTOS.rglob("*.proto"))
    files = descriptor_pb2.FileDescriptorSet.FromString(output.read_bytes()).file
    files = [file for file in files if not file.package.startswith("quorate.")]
    for package in {file.package for file in files}:
        for directory in importlib.import_module(package).__path__:
            for module in Path(directory).glob("*_pb2.py"):
                importlib.import_module(f"{package}.{module.stem}")
    return files


def describe(message):
    """Everything about a message's fields that their encoding depends on."""

    def oneof(field):
        return field.HasField("oneof_index") and message.oneof_decl[field.oneof_index].name

    return {(f.name, f.number, f.type, f.type_name, f.label, oneof(f)) for f in message.field}


def differences(scope, messages, enums):
    """Yields each declared type's name, with those of its members that the original does not have."""
    pool = descriptor_pool.Default()
    for enum in enums:
        theirs = pool.FindEnumTypeByName(f"{scope}.{enum.name}")
        yield theirs.full_name, {(v.name, v.number) for v in enum.value} - {(v.name, v.number) for v in theirs.values}
    for message in messages:
        name, theirs = f"{scope}.{message.name}", descriptor_pb2.DescriptorProto()
        pool.FindMessageTypeByName(name).CopyToProto(theirs)
        yield name, describe(message) - describe(theirs)
        yield from differences(name, message.nested_type, message.enum_type)


def test_every_field_has_the_original_name_number_and_type(files):
    types = dict(pair for file in files for pair in differences(file.package, file.message_type, file.enum_type))
    assert "envoy.config.cluster.v3.Cluster.LbPolicy" in types
    assert {name: wrong for name, wrong in types.items() if wrong} == {}


def test_a_wrong_number_is_found(files):
    file = next(file for file in files if file.package == "envoy.type.v3")
    changed = descriptor_pb2.DescriptorProto.FromString(file.message_type[0].SerializeToString())
    changed.field[0].number += 100
    assert any(wrong for _, wrong in differences(file.package, [changed], []))
