//! The handlers of `/v1/kv`.

use axum::body::Body;
use axum::extract::{Path, Request};
use axum::response::IntoResponse;
use http::StatusCode;
use http::header::{CONTENT_TYPE, LOCATION};
use quorate_proto::log::{ConsulOperation, ConsulReason, ConsulTxn, ConsulVerb as Verb};
use quorate_server_service::consul::Scope;
use quorate_types::Error;

use super::exchange::{
    Failure, Reply, at_most_one, has, json, number, read_body, read_options, with_index,
};
use super::wire::{self, Entry, MAX_VALUE};
use crate::api::error::invalid;
use crate::api::request::{Listing, Query};

/// Redirects a path with an empty or a dot segment, as Consul does.
pub(super) async fn redirect(request: Request) -> Result<Request, impl IntoResponse> {
    let Some(mut location) = wire::cleaned(request.uri().path()) else {
        return Ok(request);
    };
    if let Some(query) = request.uri().query() {
        location.extend(["?", query]);
    }
    Err((StatusCode::MOVED_PERMANENTLY, [(LOCATION, location)]))
}

/// Only a prefix may be empty.
fn name(path: Option<Path<String>>, is_prefix: bool) -> Result<String, Error> {
    match path {
        Some(Path(key)) => Ok(key),
        None if is_prefix => Ok(String::new()),
        None => Err(invalid("the key is missing; use /v1/kv/KEY")),
    }
}

pub(super) async fn read(Listing(query): Listing, path: Option<Path<String>>) -> Reply {
    let scope = match (has(&query, "keys"), has(&query, "recurse")) {
        (true, _) => Scope::Names,
        (false, true) => Scope::Tree,
        (false, false) => Scope::Key,
    };
    let (key, options) = (name(path, scope != Scope::Key)?, read_options(&query)?);
    let service = &query.api.service;
    let found = Box::pin(service.consul_read(&query.caller, &key, scope, options)).await?;
    let response = match (scope, found.items.first()) {
        (Scope::Names, first) if first.is_some() || key.is_empty() => {
            // Consul also accepts the misspelling.
            let separator = query.get("separator").or(query.get("seperator"));
            json(&wire::names(&found.items, &key, separator))?
        }
        (_, None) => StatusCode::NOT_FOUND.into_response(),
        (Scope::Key, Some(kv)) if has(&query, "raw") => {
            ([(CONTENT_TYPE, "text/plain")], kv.value.clone()).into_response()
        }
        _ => json(&Vec::from_iter(found.items.iter().map(Entry::from)))?,
    };
    Ok(with_index(response, &found))
}

pub(super) async fn write(query: Query, path: Option<Path<String>>, body: Body) -> Reply {
    let key = name(path, false)?;
    let verbs = [
        ("cas", Verb::Cas),
        ("acquire", Verb::Lock),
        ("release", Verb::Unlock),
    ];
    at_most_one(&query, &verbs.map(|(name, _)| name))?;
    let given = verbs.into_iter().find(|(name, _)| has(&query, name));
    let operation = ConsulOperation {
        verb: given.map_or(Verb::Set, |(_, verb)| verb).into(),
        key,
        flags: number(&query, "flags")?,
        index: cas(&query)?,
        session: session(&query).map(wire::session_id),
        value: read_body(body, MAX_VALUE).await?.into(),
    };
    run(&query, operation).await
}

pub(super) async fn delete(query: Query, path: Option<Path<String>>) -> Reply {
    at_most_one(&query, &["recurse", "cas"])?;
    let verb = match (has(&query, "recurse"), has(&query, "cas")) {
        (true, _) => Verb::DeleteTree,
        (false, true) => Verb::DeleteCas,
        (false, false) => Verb::Delete,
    };
    let operation = ConsulOperation {
        verb: verb.into(),
        key: name(path, verb == Verb::DeleteTree)?,
        index: cas(&query)?,
        ..ConsulOperation::default()
    };
    run(&query, operation).await
}

fn cas(query: &Query) -> Result<u64, Error> {
    if has(query, "cas") && query.get("cas").is_none() {
        return Err(invalid("'cas' is empty; pass the key's ModifyIndex, or 0"));
    }
    number(query, "cas")
}

fn session(query: &Query) -> Option<&str> {
    query.get("acquire").or(query.get("release"))
}

async fn run(query: &Query, operation: ConsulOperation) -> Reply {
    let txn = ConsulTxn {
        operations: vec![operation],
        ..ConsulTxn::default()
    };
    let outcome = Box::pin(query.api.service.consul_txn(&query.caller, txn, false)).await?;
    match outcome.failures.first() {
        Some(failure) if failure.reason() == ConsulReason::NoSession => {
            let text = wire::no_session(session(query).unwrap_or_default());
            Err(Failure::Exact(StatusCode::INTERNAL_SERVER_ERROR, text))
        }
        failure => json(&failure.is_none()),
    }
}
