//! The routes that change the settings of a service or of one of its clusters.

use axum::response::Response;
use http::StatusCode;
use percent_encoding::percent_decode_str;
use quorate_auth::ServiceRight::Operate;
use quorate_mapping::instance::Metadata;
use quorate_mapping::nacos::settings::{Cluster, Settings};
use quorate_server_base::probe;
use quorate_types::{Error, ErrorCode};
use serde_json::Value;

use super::request::Request;
use super::{failure_with, naming};
use crate::naming::services::not_found;
use crate::{host, invalid};

const ALREADY_EXISTS: u32 = 21_007;
pub(super) const NOT_FOUND: u32 = 21_008;
const NOT_EMPTY: u32 = 21_009;

pub(super) fn rejection(request: &Request<'_>, code: u32, error: &Error) -> Response {
    failure_with(StatusCode::BAD_REQUEST, code, error, request.has_envelope())
}

/// `conflict` is Nacos's code for that error.
fn respond(
    request: &Request<'_>,
    result: Result<(), Error>,
    conflict: u32,
) -> Result<Response, Error> {
    match result {
        Err(error) if error.code() == ErrorCode::NotFound => {
            Ok(rejection(request, NOT_FOUND, &error))
        }
        Err(error) if error.code() == ErrorCode::Conflict => {
            Ok(rejection(request, conflict, &error))
        }
        result => result.map(|()| request.done("ok")),
    }
}

fn metadata(request: &Request<'_>) -> Result<Metadata, Error> {
    naming::metadata(request.get(&["metadata"])).map(host::metadata)
}

/// A selector by labels needs Nacos's CMDB plugin. Java's client sends one without an expression by default.
fn check_selector(text: &str) -> Result<(), Error> {
    if text.is_empty() {
        return Ok(());
    }
    let selector: Value = serde_json::from_str(&percent_decode_str(text).decode_utf8_lossy())
        .map_err(|error| invalid(format!("the selector must be a JSON object: {error}")))?;
    if selector["type"] == "none" || selector["expression"].as_str().is_none_or(str::is_empty) {
        return Ok(());
    }
    Err(Error::new(
        ErrorCode::Unimplemented,
        "Quorate does not implement a service's selector; use clusters or a traffic policy",
    ))
}

/// The settings of a service that its first instance has created.
fn implicit() -> Settings {
    Settings {
        ephemeral: true,
        ..Settings::default()
    }
}

pub(super) async fn change(method: &str, request: &Request<'_>) -> Result<Response, Error> {
    let name = request.name("serviceName");
    let key = name.key()?;
    let naming = request.api.naming(&request.caller, &key);
    let right = naming.right_to_write()?;
    check_selector(request.get(&["selector"]))?;
    let protect_threshold = match request.number::<f64>("protectThreshold")? {
        Some(given) if given.is_finite() => given,
        None if (method, request.version) != ("PUT", 1) => 0.0,
        _ => return Err(invalid("the request needs a protectThreshold from 0 to 1")),
    };
    let given = Settings {
        protect_threshold,
        metadata: metadata(request)?,
        ephemeral: request.flag(&["ephemeral"])?.unwrap_or(false),
        ..Settings::default()
    };
    let conflict = |why: &str| {
        Err(Error::new(
            ErrorCode::Conflict,
            format!("service {} {why}", name.grouped()),
        ))
    };
    let edit =
        |old: Option<Settings>, has_instances: bool| match (method, old.is_some() || has_instances)
        {
            ("POST", true) => conflict("already exists; change it with PUT"),
            ("POST", false) => Ok(Some(given.clone())),
            (_, false) if !naming.may_have_existed() => Err(not_found(&name)),
            ("PUT", _) => Ok(Some(Settings {
                protect_threshold,
                metadata: given.metadata.clone(),
                ..old.unwrap_or_else(implicit)
            })),
            _ if has_instances => conflict("is not empty; deregister its instances first"),
            _ => Ok(None),
        };
    let (verb, code) = match method {
        "DELETE" => ("delete", NOT_EMPTY),
        _ => ("set", ALREADY_EXISTS),
    };
    let edited = naming.edit_settings(right, verb, &edit).await;
    respond(request, edited, code)
}

/// Changes a cluster's settings. They decide what the servers' probes request, so this needs the right to
/// operate.
pub(super) async fn change_cluster(request: &Request<'_>) -> Result<Response, Error> {
    let name = request.name("serviceName");
    let key = name.key()?;
    let naming = request.api.naming(&request.caller, &key);
    naming.require(Operate)?;
    let missing = || {
        invalid("the request needs clusterName, checkPort, useInstancePort4Check and healthChecker")
    };
    let cluster_name = request.text(&["clusterName"]).ok_or_else(missing)?;
    let cluster = Cluster {
        check_port: request.number("checkPort")?.ok_or_else(missing)?,
        uses_instance_port: request
            .flag(&["useInstancePort4Check"])?
            .ok_or_else(missing)?,
        checker: serde_json::from_str(request.get(&["healthChecker"])).map_err(|error| {
            invalid(format!(
                "healthChecker must be a JSON object with a type: {error}"
            ))
        })?,
        metadata: metadata(request)?,
    };
    cluster.probe()?.iter().try_for_each(probe::check)?;
    let edit = |old: Option<Settings>, has_instances: bool| {
        let exists = has_instances || naming.may_have_existed();
        let mut settings = old
            .or_else(|| exists.then(implicit))
            .ok_or_else(|| not_found(&name))?;
        settings
            .clusters
            .insert(cluster_name.to_owned(), cluster.clone());
        Ok(Some(settings))
    };
    let editing = naming.edit_settings(Operate, "set a cluster of", &edit);
    respond(request, editing.await, ALREADY_EXISTS)
}
