//! Nacos's configurations are configuration documents.
//!
//! - `content`: what clients read and listen to; `publish`: their changes; `gray`: betas and tags;
//! - `grpc`, `routes`: the two protocols; `listeners`, `search`, `history`, `namespaces`: the routes of each subject;
//! - `transfer`: export, import and cloning; `archive`: their zip files.

mod archive;
mod content;
mod gray;
pub(crate) mod grpc;
mod history;
mod listeners;
mod namespaces;
mod publish;
pub(crate) mod routes;
mod search;
mod transfer;

pub(crate) use self::content::Cache;
