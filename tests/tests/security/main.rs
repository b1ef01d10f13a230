//! TLS, authentication and authorization, against real server processes.
mod access;
mod secure;

mod tls;
