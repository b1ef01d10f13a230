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

use std::sync::Arc;

use quorate_server_service::{Caller, Service};

pub(crate) use self::content::Cache;
use crate::Api;

/// One caller's requests about configurations.
pub(crate) struct Configs<'a> {
    api: &'a Arc<Api>,
    service: &'a Service,
    caller: &'a Caller,
}

impl Api {
    pub(crate) fn configs<'a>(self: &'a Arc<Self>, caller: &'a Caller) -> Configs<'a> {
        Configs {
            api: self,
            service: &self.service,
            caller,
        }
    }
}
