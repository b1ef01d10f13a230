//! The files of the web console, which `build.rs` bundles from `src/`.

/// A file of the bundle.
pub struct File {
    /// The path below `/ui/`, such as `index.html`.
    pub path: &'static str,
    /// The content.
    pub plain: &'static [u8],
    /// The content, compressed.
    pub gzip: &'static [u8],
    /// A weak entity tag, with its quotes.
    pub etag: &'static str,
}

/// The bundled files; empty if the console was not built.
pub static FILES: &[File] = include!(concat!(env!("OUT_DIR"), "/files.rs"));

/// The `Content-Security-Policy` header, which lets the console load and run only its own files.
pub const CONTENT_SECURITY_POLICY: &str =
    include_str!("src/content-security-policy.txt").trim_ascii();
