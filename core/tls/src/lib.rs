//! TLS as both the SDK and the server use it.
