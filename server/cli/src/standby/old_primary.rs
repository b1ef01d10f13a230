//! Demotes a standby's source before the promotion, so that the two never accept writes at once.

use std::path::PathBuf;
use std::time::Duration;

use futures::future::select_ok;
use quorate::raw::Dialer;
use quorate::{Client, Error, ErrorCode};
use quorate_proto::v1::{DemoteRequest, Signature, StandbyStatusRequest, StandbyStatusResponse};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Failure, warn};
use quorate_server_base::service_error::to_error;
use quorate_server_base::standby_lag::DATA_ONLY;
use quorate_types::input;
use tokio::time::{Instant, sleep, timeout};

use super::within;
use crate::consent::Consent;
use crate::reach::dial;
use crate::{Connection, failure};

/// A primary that is down delays a failover by at most this much.
const REACH_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a mirror may make no progress with the primary's last writes.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const STATUS: StandbyStatusRequest = StandbyStatusRequest {
    serializable: false,
};

/// Returns the standby's status afterwards. A source that cannot be demoted gets a warning, since a failover must not
/// depend on it.
pub(super) async fn demote(
    connection: &Connection,
    credentials: Option<PathBuf>,
    standby: &Admin,
    mut status: StandbyStatusResponse,
    (signature, consent): (&Option<Signature>, Consent),
) -> Result<StandbyStatusResponse, Failure> {
    let state = status.state.clone().unwrap_or_default();
    let endpoints = Vec::from_iter(input::list(&state.source));
    if endpoints.is_empty() || state.source.ends_with(DATA_ONLY) {
        return Ok(status);
    }
    let dialer = &dialer(connection, credentials, &endpoints).map_err(|error| failure(&error))?;
    let queries = endpoints
        .iter()
        .map(|endpoint| Box::pin(query(dialer, endpoint, state.source_cluster_id)));
    let late = || Error::new(ErrorCode::Timeout, "no response in time");
    let own_id = status.header.unwrap_or_default().cluster_id;
    let unreached = |error: &Error| {
        warn(format_args!(
            "cannot demote the old primary at {}: {}. If it runs, it accepts writes until it reaches this cluster, so \
             keep clients away from it",
            state.source,
            error.message()
        ));
    };
    let found = timeout(REACH_TIMEOUT, select_ok(queries)).await;
    let (primary, found) = match found.unwrap_or_else(|_| Err(late())) {
        Ok((found, _)) => found,
        // The source is etcd.
        Err(error) if error.code() == ErrorCode::Unimplemented => return Ok(status),
        Err(error) => {
            unreached(&error);
            return Ok(status);
        }
    };
    if found.state.is_some_and(|state| state.is_standby) {
        return Ok(status);
    }
    if !found
        .standbys
        .iter()
        .any(|known| known.cluster_id == own_id)
    {
        warn(format_args!(
            "the source at {} works and does not know this standby, so both would accept writes; to replace it, run \
             'quorate standby demote' there first",
            state.source
        ));
        return consent.require().await.map(|()| status);
    }
    let request = DemoteRequest {
        signature: signature.clone(),
    };
    let demoted = timeout(
        connection.request_timeout,
        Box::pin(primary.standby_demote(request)),
    )
    .await;
    let last_revision = match demoted.map_or_else(
        |_| Err(late()),
        |done| done.map_err(|error| to_error(&error)),
    ) {
        Ok(demoted) => demoted.header.unwrap_or_default().revision,
        Err(error) => {
            unreached(&error);
            return Ok(status);
        }
    };
    warn(format_args!(
        "demoted the old primary at revision {last_revision}"
    ));
    let revision = |status: &StandbyStatusResponse| status.header.unwrap_or_default().revision;
    let mut progressed = Instant::now();
    while revision(&status) < last_revision && progressed.elapsed() < MIRROR_TIMEOUT {
        sleep(POLL_INTERVAL).await;
        let newer = within(connection, standby.standby_status(STATUS)).await?;
        if revision(&newer) > revision(&status) {
            progressed = Instant::now();
        }
        status = newer;
    }
    if revision(&status) < last_revision {
        warn(format_args!(
            "no mirror has brought the writes after revision {}; only the old primary has them",
            revision(&status)
        ));
    }
    Ok(status)
}

/// The standby's TLS files may fit the primary too, but its password or token is never sent there.
fn dialer(
    connection: &Connection,
    credentials: Option<PathBuf>,
    endpoints: &[&str],
) -> Result<Dialer, Error> {
    let builder = Client::builder()
        .ignore_security_variables()
        .endpoints(endpoints.iter().copied());
    let own = connection.security.tls();
    match credentials {
        Some(file) => builder.credentials(file),
        None => builder
            .tls_ca(own.ca.unwrap_or_default())
            .tls_cert(own.cert.unwrap_or_default())
            .tls_key(own.key.unwrap_or_default()),
    }
    .dialer()
}

async fn query(
    dialer: &Dialer,
    endpoint: &str,
    cluster_id: u64,
) -> Result<(Admin, StandbyStatusResponse), Error> {
    let server = dial(dialer, endpoint).await?;
    let status = server
        .standby_status(STATUS)
        .await
        .map_err(|error| to_error(&error))?;
    if status.header.unwrap_or_default().cluster_id != cluster_id {
        return Err(Error::new(
            ErrorCode::FailedPrecondition,
            "another cluster has its address",
        ));
    }
    Ok((server, status))
}
