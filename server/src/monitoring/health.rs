//! Whether this server is alive, and whether it is of use. For load balancers and for whoever restarts processes.
//!
//! Alive is one that answers from its own state: restarting it would help nobody who waits for a leader. Ready is one
//! that also reaches a majority.

use std::time::Duration;

use axum::Json;
use axum::extract::{RawQuery, State};
use http::StatusCode;
use quorate_proto::etcdserverpb::{AlarmMember, AlarmType};
use serde_json::{Value, json};
use tonic::Status;

use super::Watched;
use crate::status;

/// How long a majority may take to answer. Who asks has rarely more patience.
const PATIENCE: Duration = Duration::from_secs(3);

type Check = (&'static str, Result<(), Status>);

/// As etcd's: `{"health":"true"}`, or `"false"` and the reason.
pub(super) async fn health(
    State(watched): State<Watched>,
    RawQuery(query): RawQuery,
) -> (StatusCode, Json<Value>) {
    let query = query.unwrap_or_default();
    let alarms = watched.member.store().alarms();
    let outcome = if lacks_space(&alarms, &query) {
        Err(Status::unavailable("ALARM NOSPACE"))
    } else if query.contains("serializable=true") {
        own_state(&watched)
    } else {
        majority(&watched).await
    };
    let (status, reason) = match &outcome {
        Ok(()) => (StatusCode::OK, ""),
        Err(status) => (StatusCode::SERVICE_UNAVAILABLE, status.message()),
    };
    let health = outcome.is_ok().to_string();
    (status, Json(json!({ "health": health, "reason": reason })))
}

/// Whether writes are refused for want of space. `exclude=NOSPACE` is for those who don't care. Other than in etcd, a
/// member whose data is doubted ends, and the others are well.
fn lacks_space(alarms: &[AlarmMember], query: &str) -> bool {
    let is_on = |known: &AlarmMember| known.alarm() == AlarmType::Nospace;
    alarms.iter().any(is_on) && query.split('&').all(|part| part != "exclude=NOSPACE")
}

pub(super) async fn livez(
    State(watched): State<Watched>,
    RawQuery(query): RawQuery,
) -> (StatusCode, String) {
    told(&[("serializable_read", own_state(&watched))], query)
}

pub(super) async fn readyz(
    State(watched): State<Watched>,
    RawQuery(query): RawQuery,
) -> (StatusCode, String) {
    let checks = [
        ("serializable_read", own_state(&watched)),
        ("linearizable_read", majority(&watched).await),
    ];
    told(&checks, query)
}

fn own_state(watched: &Watched) -> Result<(), Status> {
    match watched.member.store().fault() {
        None => Ok(()),
        Some(fault) => Err(Status::unavailable(fault.to_string())),
    }
}

async fn majority(watched: &Watched) -> Result<(), Status> {
    if watched.member.stopping().is_cancelled() {
        return Err(status::server_stopped());
    }
    if !watched.member.has_leader() {
        return Err(status::no_leader());
    }
    let answered = tokio::time::timeout(PATIENCE, watched.member.read_barrier());
    let too_late = |_| {
        Err(Status::unavailable(
            "no response from a majority of members",
        ))
    };
    answered.await.unwrap_or_else(too_late)
}

/// `ok`, or what failed; with `?verbose` every check.
fn told(checks: &[Check], query: Option<String>) -> (StatusCode, String) {
    let healthy = checks.iter().all(|(_, outcome)| outcome.is_ok());
    let verbose = query.is_some_and(|query| query.contains("verbose"));
    if healthy && !verbose {
        return (StatusCode::OK, "ok\n".to_owned());
    }
    let lines = checks.iter().map(|(name, outcome)| match outcome {
        Ok(()) => format!("[+]{name} ok\n"),
        Err(status) => format!("[-]{name} failed: {}\n", status.message()),
    });
    let (status, last) = if healthy {
        (StatusCode::OK, "ok\n")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "not ok\n")
    };
    (status, lines.chain([last.to_owned()]).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_fails_is_told_and_the_rest_on_request() {
        let good: Check = ("serializable_read", Ok(()));
        let bad: Check = ("linearizable_read", Err(status::no_leader()));
        let verbose = || Some("verbose".to_owned());
        let good = [good];
        assert_eq!(told(&good, None), (StatusCode::OK, "ok\n".to_owned()));
        let (_, text) = told(&good, verbose());
        assert_eq!(text, "[+]serializable_read ok\nok\n");
        let (status, text) = told(&[bad], None);
        assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
        assert!(text.contains("failed: etcdserver: no leader"), "{text}");
    }

    #[test]
    fn want_of_space_counts_unless_it_is_excluded() {
        let on = |kind: AlarmType| AlarmMember {
            member_id: 1,
            alarm: kind.into(),
        };
        assert!(!lacks_space(&[on(AlarmType::Corrupt)], ""));
        let alarms = [on(AlarmType::Corrupt), on(AlarmType::Nospace)];
        assert!(lacks_space(&alarms, "serializable=true"));
        assert!(!lacks_space(&alarms, "serializable=true&exclude=NOSPACE"));
    }
}
