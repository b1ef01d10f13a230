//! `quorate defrag`: gives the system back the space that deleted data has left in the servers' files.

use std::time::Duration;

use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_proto::etcdserverpb::{DefragmentRequest, StatusRequest};
use serde_json::Value;

use super::output::Printer;
use super::reach::connect;
use super::{Connection, Ending};
use crate::failure::Exit;

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate defrag
  quorate defrag --endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379
      Defragment three servers, one at a time

A server keeps serving requests while it is defragmented, and needs free disk space for a second copy of its \
data. Deleted and overwritten values take up space until the history is compacted: see \
'quorate compact', and --auto-compaction-retention in 'quorate serve --help'.";

pub(super) async fn run(connection: Connection) -> Ending {
    let mut rows = Vec::new();
    let mut all_done = true;
    for endpoint in &connection.endpoints {
        let done = defragment(endpoint, connection.request_timeout).await;
        let (before, now, why) = match done {
            Ok((before, now)) => (before.into(), now.into(), Value::Null),
            Err(why) => {
                all_done = false;
                (Value::Null, Value::Null, why.into())
            }
        };
        rows.push(vec![endpoint.as_str().into(), before, now, why]);
    }
    let printer = Printer::new(connection.output);
    printer.rows(&["address", "bytes_before", "bytes", "error"], rows)?;
    let exit = if all_done { 0 } else { Exit::Failed as u8 };
    Ok(exit.into())
}

/// The size of a server's file before and after.
async fn defragment(endpoint: &str, within: Duration) -> Result<(i64, i64), String> {
    let asked = async {
        let mut server = MaintenanceClient::new(connect(endpoint).await?);
        let status = server.status(StatusRequest {}).await;
        let status = status.map_err(|status| status.message().to_owned())?;
        Ok((server, status.into_inner().db_size))
    };
    let asked = tokio::time::timeout(within, asked).await;
    let (mut server, before) =
        asked.unwrap_or_else(|_| Err(format!("no response within {within:?}")))?;
    // As long as it takes: how far it is stands in the server's log.
    let said = async {
        server.defragment(DefragmentRequest {}).await?;
        server.status(StatusRequest {}).await
    };
    let status = said.await;
    let status = status.map_err(|status: tonic::Status| status.message().to_owned())?;
    Ok((before, status.into_inner().db_size))
}
