//! How servers are.

use napi::bindgen_prelude::BigInt;
use napi::{Env, sys};
use napi_derive::napi;

use super::number;
use crate::delivery::{IntoJs, give};
use crate::errors::Result;

/// A server, as it sees itself.
#[napi(object, object_from_js = false)]
pub struct ServerInfo {
    /// The program's version.
    pub version: String,
    /// Its id in the cluster.
    pub member_id: BigInt,
    /// The cluster's id.
    pub cluster_id: BigInt,
    /// The leader it knows; `0n`: none.
    pub leader: BigInt,
    /// The consensus term.
    pub term: f64,
    /// The store's revision.
    pub revision: i64,
    /// Bytes.
    pub db_size: f64,
    /// What is wrong, in its own words.
    pub errors: Vec<String>,
}

/// What a server answered, or why it did not.
#[napi(object, object_from_js = false, use_nullable = true)]
pub struct ServerStatus {
    /// The address, as the client was given it.
    pub address: String,
    /// What it answered; `null` if it could not be asked.
    pub info: Option<ServerInfo>,
    /// Why it could not be asked; `null` if it could.
    pub error: Option<String>,
    /// Whether it is one of the backup endpoints.
    pub backup: bool,
    /// Whether the client uses its cluster for keys, leases and locks.
    pub active: bool,
}

impl IntoJs for Vec<quorate::ServerStatus> {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        let all = self.into_iter().map(|status| {
            let (info, error) = match status.result {
                Ok(info) => (Some(info), None),
                Err(error) => (None, Some(error.to_string())),
            };
            ServerStatus {
                address: status.address,
                info: info.map(|info| ServerInfo {
                    version: info.version,
                    member_id: BigInt::from(info.member_id),
                    cluster_id: BigInt::from(info.cluster_id),
                    leader: BigInt::from(info.leader),
                    term: number(info.term),
                    revision: info.revision,
                    db_size: number(info.db_size),
                    errors: info.errors,
                }),
                error,
                backup: status.backup,
                active: status.active,
            }
        });
        give(env, all.collect::<Vec<_>>())
    }
}
