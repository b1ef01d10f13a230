//! `quorate schedule list`. No index has the jobs, so the server searches the keys that the user may read.

use http::StatusCode;
use quorate::{Error, ErrorCode};
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::service_error::ServiceError;
use serde::Deserialize;
use serde_json::Value;

use super::{Context, JOB_COLUMNS};
use crate::admin::query;
use crate::failure;

const MAX_RESPONSE_BYTES: usize = 16 << 20;

/// The response of `GET /v1/jobs`.
#[derive(Deserialize)]
struct Page {
    jobs: Vec<Value>,
    next: Option<String>,
    incomplete: bool,
    stale: bool,
}

pub(super) async fn run(context: &Context, prefix: &str) -> Result<(), Failure> {
    let (mut rows, mut after) = (Vec::new(), Some(String::new()));
    let (mut incomplete, mut stale) = (false, false);
    while let Some(position) = after {
        let page = read(context, prefix, &position).await?;
        rows.extend(page.jobs.iter().map(row));
        (incomplete, stale) = (incomplete || page.incomplete, stale || page.stale);
        after = page.next;
    }
    let columns = [&JOB_COLUMNS[..], &["last_at_ms", "outcome", "host"]].concat();
    context.printer.rows(&columns, rows)?;
    if incomplete {
        warn("there are too many keys to search them all; a longer prefix can find more jobs");
    }
    if stale {
        warn("the server has no quorum, so the list may be out of date");
    }
    Ok(())
}

fn row(job: &Value) -> Vec<Value> {
    let last = ["scheduled_at_ms", "outcome", "host"].map(|field| &job["runs"][0][field]);
    let fields = JOB_COLUMNS.map(|field| &job[field]);
    fields.into_iter().chain(last).cloned().collect()
}

async fn read(context: &Context, prefix: &str, after: &str) -> Result<Page, Failure> {
    let parameters = url::form_urlencoded::Serializer::new(String::new())
        .extend_pairs([("prefix", prefix), ("after", after), ("limit", "200")])
        .finish();
    let path = &format!("/v1/jobs?{parameters}");
    let response = query(&context.connection, |server| async move {
        let (status, body) = server.get(path, MAX_RESPONSE_BYTES).await?;
        match status {
            StatusCode::NOT_FOUND => Err(ServiceError::unimplemented("")),
            StatusCode::SERVICE_UNAVAILABLE => {
                Err(ServiceError::unavailable(message(status, &body)))
            }
            _ => Ok((status, body)),
        }
    });
    let (status, body) = response.await?;
    let code = match status {
        StatusCode::OK => {
            let invalid =
                |error| Failure::new(Exit::Failed, format!("invalid list of jobs: {error}"));
            return serde_json::from_slice(&body).map_err(invalid);
        }
        StatusCode::UNAUTHORIZED => ErrorCode::Unauthenticated,
        StatusCode::FORBIDDEN => ErrorCode::PermissionDenied,
        _ => return Err(Failure::new(Exit::Failed, message(status, &body))),
    };
    Err(failure(&Error::new(code, message(status, &body))))
}

fn message(status: StatusCode, body: &[u8]) -> String {
    let error: Value = serde_json::from_slice(body).unwrap_or_default();
    error["message"]
        .as_str()
        .map_or_else(|| status.to_string(), str::to_owned)
}
