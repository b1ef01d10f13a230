//! The handler of `/v1/txn`.

use axum::body::Body;
use axum::response::IntoResponse;
use http::StatusCode;
use quorate_types::ErrorCode;

use super::exchange::{Reply, json, read_body, read_options};
use super::wire::Transaction;
use crate::api::catalog::txn::Operations;
use crate::api::error::invalid;
use crate::api::request::Query;
use crate::service::Outcome;

pub(super) async fn run(query: Query, body: Body) -> Reply {
    let (service, is_stale) = (&query.api.service, read_options(&query)?.is_stale);
    let body = read_body(body, service.max_message_bytes()).await?;
    let (mut request, command) = Transaction::parse(&body)?;
    let mut catalog = Operations::new(&query);
    for (position, item) in &mut request.others {
        let added = catalog.add(item.take());
        added.map_err(|error| invalid(format!("operation {position}: {}", error.message())))?;
    }
    let (others, keys) = if request.others.is_empty() {
        let keys = Box::pin(service.consul_txn(&query.caller, command, is_stale)).await?;
        (Outcome(Vec::new()), keys)
    } else {
        catalog.run(command, is_stale).await?
    };
    let status = if others.has_failed() || !keys.failures.is_empty() {
        StatusCode::CONFLICT
    } else {
        StatusCode::OK
    };
    let mut results = Vec::new();
    for (position, result) in others.0.into_iter().enumerate() {
        results.push(match result {
            Ok(Some(found)) => Ok(Box::pin(catalog.result(position, found)).await),
            Ok(None) => Ok(None),
            Err(error) if error.code() == ErrorCode::InvalidArgument => {
                Err(error.message().to_owned())
            }
            Err(error) => return Err(error.into()),
        });
    }
    Ok((status, json(&request.response(&keys, results))?).into_response())
}
