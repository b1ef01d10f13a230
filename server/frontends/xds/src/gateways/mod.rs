//! Gateway documents: `grpc` has their API, `service` its operations, and `documents` their place in the catalog.

pub(crate) mod documents;
mod grpc;
mod service;

pub(crate) use self::grpc::server;
