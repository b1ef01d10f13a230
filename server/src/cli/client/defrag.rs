//! `quorate defrag`: gives the system back the space that deleted data has left in the servers' files.

use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_proto::etcdserverpb::{DefragmentRequest, StatusRequest};
use serde_json::Value;

use super::output::Printer;
use super::reach::connect;
use super::readable::size;
use super::{Connection, Ending, progress};
use crate::failure::Exit;

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate defrag
  quorate defrag --endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379
      Defragment three servers, one at a time

A server keeps serving requests while it is defragmented, and needs free disk space for a second copy of its \
data. Deleted and overwritten values take up space until the history is compacted: see \
'quorate compact', and --auto-compaction-retention in 'quorate serve --help'.

A new store file has some spare room, so a small store, or one without free space, can grow. FREED is then 0. If the \
command is interrupted, the current server finishes by itself.";

pub(super) async fn run(connection: Connection) -> Ending {
    connection.dialer()?;
    let mut rows = Vec::new();
    let mut all_done = true;
    let count = connection.endpoints.len();
    for (number, endpoint) in (1..).zip(&connection.endpoints) {
        let place = format!("server {number} of {count}");
        let mut row = vec![Value::from(endpoint.as_str())];
        match defragment(&connection, endpoint, &place).await {
            Ok((before, now)) => {
                let freed = (before - now).max(0);
                row.extend([before.into(), now.into(), freed.into(), Value::Null]);
            }
            Err(why) => {
                all_done = false;
                row.extend([Value::Null, Value::Null, Value::Null, why.into()]);
            }
        }
        rows.push(row);
    }
    let columns = ["address", "bytes_before", "bytes", "freed_bytes", "error"];
    Printer::new(connection.output).rows(&columns, rows)?;
    let exit = if all_done { 0 } else { Exit::Failed as u8 };
    Ok(exit.into())
}

/// The size of a server's file before and after.
fn cause(status: &tonic::Status) -> String {
    super::denied(status).map_or_else(|| status.message().to_owned(), |denied| denied.to_string())
}

async fn defragment(
    connection: &Connection,
    endpoint: &str,
    place: &str,
) -> Result<(i64, i64), String> {
    let within = connection.request_timeout;
    let asked = async {
        let mut server = MaintenanceClient::new(connect(connection, endpoint).await?);
        let status = server.status(StatusRequest {}).await;
        let status = status.map_err(|status| cause(&status))?;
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
    let size = size(before.unsigned_abs());
    let describe = || format!("defragmenting {size} on {endpoint}, {place}");
    let status: Result<_, tonic::Status> = progress::during(describe, said).await;
    let status = status.map_err(|status| cause(&status))?;
    Ok((before, status.into_inner().db_size))
}
