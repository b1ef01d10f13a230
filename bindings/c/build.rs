//! Names the shared library as it is installed. `cargo cinstall` does so itself, with the same name.

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    let part = |name: &str| std::env::var(name).unwrap_or_default();
    let (major, minor) = (
        part("CARGO_PKG_VERSION_MAJOR"),
        part("CARGO_PKG_VERSION_MINOR"),
    );
    match part("CARGO_CFG_TARGET_OS").as_str() {
        "linux" => {
            println!("cargo:rustc-cdylib-link-arg=-Wl,-soname,libquorate.so.{major}.{minor}");
            // Its threads run its code.
            println!("cargo:rustc-cdylib-link-arg=-Wl,-z,nodelete");
        }
        // The default is the path in the build directory.
        "macos" => println!(
            "cargo:rustc-cdylib-link-arg=-Wl,-install_name,@rpath/libquorate.{major}.{minor}.dylib"
        ),
        _ => {}
    }
}
