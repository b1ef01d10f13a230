//! Writes the Kotlin side of `quorate-jvm`, from the metadata in its unstripped library.

use anyhow::{Result, bail};
use uniffi_bindgen::bindings::{GenerateOptions, TargetLanguage, generate};

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [library, directory] = &arguments[..] else {
        bail!("usage: quorate-jvm-bindgen LIBRARY OUTPUT_DIRECTORY");
    };
    generate(GenerateOptions {
        languages: vec![TargetLanguage::Kotlin],
        source: library.into(),
        out_dir: directory.into(),
        config_override: Some(concat!(env!("CARGO_MANIFEST_DIR"), "/../uniffi.toml").into()),
        ..GenerateOptions::default()
    })
}
