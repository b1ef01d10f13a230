//! TLS, authentication and authorization, against real server processes.

mod access;
mod clients;
mod secure;

mod auth;
mod tls;
