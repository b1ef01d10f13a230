//! Compiles every `.proto` file in the directories of [`ROOTS`], without `protoc`.

use std::fs;

/// prost encodes these wrappers as it does the Rust types.
const WRAPPERS: [(&str, &str); 3] = [
    ("BoolValue", "bool"),
    ("UInt32Value", "u32"),
    ("UInt64Value", "u64"),
];

/// Envoy's messages, and the public API of gateways, whose path other projects' builds rely on.
const ROOTS: [&str; 2] = ["proto", "../../../../core/xds/proto"];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    for root in ROOTS {
        println!("cargo:rerun-if-changed={root}");
    }
    let mut files = Vec::new();
    let mut paths = Vec::from(ROOTS.map(std::path::PathBuf::from));
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            for entry in fs::read_dir(path)? {
                paths.push(entry?.path());
            }
        } else if path.extension().is_some_and(|end| end == "proto") {
            files.push(path);
        }
    }
    files.sort();
    let descriptors = protox::compile(files, ROOTS)?;

    let mut config = tonic_prost_build::Config::new();
    for (wrapper, rust_type) in WRAPPERS {
        config.extern_path(format!(".google.protobuf.{wrapper}"), rust_type);
    }
    config
        .compile_well_known_types()
        // One encoded resource is shared by all streams that get it.
        .bytes([".google.protobuf.Any.value"])
        // Equal resources must have equal bytes, because their hash is their version.
        .btree_map(["."])
        .enable_type_names()
        .type_name_domain(["."], "type.googleapis.com")
        .include_file("packages.rs");
    tonic_prost_build::configure()
        .codec_path("quorate_proto::codec::Protobuf")
        .compile_fds_with_config(descriptors, config)?;
    Ok(())
}
