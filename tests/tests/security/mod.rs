//! TLS, authentication and authorization, against real server processes.

mod access;
mod auth;
mod clients;
mod secure;
mod tls;
