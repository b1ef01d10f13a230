//! `quorate schedule list`. No index has the jobs, so the server searches the keys that the user may read.

use quorate_server_base::failure::{Failure, warn};
use serde::Deserialize;
use serde_json::Value;

use super::{Context, JOB_COLUMNS};
use crate::http_api;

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
        let parameters = [("prefix", prefix), ("after", &position), ("limit", "200")];
        let page: Page = http_api::get(&context.connection, "/v1/jobs", &parameters).await?;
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
