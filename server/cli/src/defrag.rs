//! `quorate defrag`: gives the system back the space that deleted data has left in the servers' files.

use std::time::Duration;

use quorate_proto::etcdserverpb::{DefragmentRequest, StatusRequest};
use quorate_server_admin::Admin;
use quorate_server_base::failure::Exit;
use quorate_server_base::readable::size;
use serde_json::Value;

use super::output::Printer;
use super::reach::connect;
use super::survey::member_statuses;
use super::{Connection, Ending, progress};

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
                let freed = before.saturating_sub(now);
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

fn cause(status: &quorate_server_base::service_error::ServiceError) -> String {
    super::denied(status).map_or_else(|| status.message().to_owned(), |denied| denied.to_string())
}

/// The size of a server's file before and after.
async fn defragment(
    connection: &Connection,
    endpoint: &str,
    place: &str,
) -> Result<(u64, u64), String> {
    let within = connection.request_timeout;
    let asked = async {
        let channel = connect(connection, endpoint).await?;
        let before = file_size(&channel, within).await;
        Ok((channel, before.map_err(|status| cause(&status))?))
    };
    let asked = tokio::time::timeout(within, asked).await;
    let (channel, before) =
        asked.unwrap_or_else(|_| Err(format!("no response within {within:?}")))?;
    // As long as it takes: how far it is stands in the server's log.
    let done = async {
        channel.defragment(DefragmentRequest {}).await?;
        file_size(&channel, within).await
    };
    let size = size(before);
    let describe = || format!("defragmenting {size} on {endpoint}, {place}");
    let after = progress::during(describe, done).await;
    Ok((before, after.map_err(|status| cause(&status))?))
}

async fn file_size(
    channel: &Admin,
    timeout: Duration,
) -> Result<u64, quorate_server_base::service_error::ServiceError> {
    let status = channel.status(StatusRequest {}).await?;
    let id = status.header.unwrap_or_default().member_id;
    let members = member_statuses(channel.clone(), timeout / 2).await;
    let own = members.iter().flatten().find(|member| member.id == id);
    let reported = own.and_then(|own| Some(own.report.as_ref()?.file_disk_bytes));
    Ok(reported.unwrap_or(status.db_size.unsigned_abs()))
}
