//! Names the shared library as it is installed. `cargo cinstall` does so itself, with the same name.

/// Not the release's number: a program that was linked to an older release must find this one. install.sh and
/// Cargo.toml repeat it.
const ABI: &str = "0.1";

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    match std::env::var("CARGO_CFG_TARGET_OS")
        .unwrap_or_default()
        .as_str()
    {
        "linux" => {
            println!("cargo:rustc-cdylib-link-arg=-Wl,-soname,libquorate.so.{ABI}");
            // Its threads run its code.
            println!("cargo:rustc-cdylib-link-arg=-Wl,-z,nodelete");
        }
        // The default is the path in the build directory.
        "macos" => {
            println!("cargo:rustc-cdylib-link-arg=-Wl,-install_name,@rpath/libquorate.{ABI}.dylib")
        }
        _ => {}
    }
}
