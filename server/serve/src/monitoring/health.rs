//! Liveness and readiness checks, for load balancers and process supervisors.
//!
//! A server is alive if it responds from its own state: a restart would not help one that only lacks a leader. It is
//! ready if it also reaches a majority. The registry has its own readiness check, because it works without a
//! majority.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::extract::{Path, RawQuery, State};
use axum::routing::get;
use axum::{Json, Router};
use http::StatusCode;
use quorate_proto::etcdserverpb::{AlarmMember, AlarmType};
use quorate_server_base::service_error;
use quorate_server_base::service_error::ServiceError;
use quorate_server_node::member::Member;
use serde_json::{Value, json};

use super::Watched;

/// Timeout for reaching a majority. Health probes rarely wait longer.
const PATIENCE: Duration = Duration::from_secs(3);

type Check = (&'static str, Result<(), ServiceError>);

/// Counts the responses of `/health`.
#[derive(Default)]
pub(super) struct Outcomes {
    pub(super) successes: AtomicU64,
    pub(super) failures: AtomicU64,
}

/// The checks of `/livez` and `/readyz`.
#[derive(Clone, Copy)]
enum Probe {
    SerializableRead,
    LinearizableRead,
    DataCorruption,
    NonLearner,
}

const LIVENESS: &[Probe] = &[Probe::SerializableRead];
const READINESS: &[Probe] = &[
    Probe::SerializableRead,
    Probe::LinearizableRead,
    Probe::DataCorruption,
    Probe::NonLearner,
];

impl Probe {
    fn name(self) -> &'static str {
        match self {
            Self::SerializableRead => "serializable_read",
            Self::LinearizableRead => "linearizable_read",
            Self::DataCorruption => "data_corruption",
            Self::NonLearner => "non_learner",
        }
    }

    async fn run(self, watched: &Watched) -> Result<(), ServiceError> {
        let member = &watched.member;
        match self {
            Self::SerializableRead => own_state(watched),
            Self::LinearizableRead => majority(watched).await,
            // Another member's alarm says nothing against this member's data.
            Self::DataCorruption if member.is_doubted() => {
                Err(ServiceError::unavailable("alarm activated: CORRUPT"))
            }
            Self::NonLearner if watched.may_vote && is_learner(member) => {
                Err(ServiceError::unavailable("not supported for learner"))
            }
            Self::DataCorruption | Self::NonLearner => Ok(()),
        }
    }
}

fn is_learner(member: &Member) -> bool {
    let node = member.node().status();
    let mut members = node.members.iter();
    members.any(|one| one.id == node.member_id && one.is_learner)
}

/// The health endpoints. `/livez` and `/readyz` run all their checks, or the one that the path names.
pub(super) fn router() -> Router<Watched> {
    let mut router = Router::new()
        .route("/health", get(health))
        .route("/readyz/registry", get(readyz_registry));
    for (path, path_of_one, probes) in [
        ("/livez", "/livez/{check}", LIVENESS),
        ("/readyz", "/readyz/{check}", READINESS),
    ] {
        let all = move |State(watched), RawQuery(query)| async move {
            Options::parse(query).run(&watched, probes).await
        };
        let one = move |State(watched), Path::<String>(name), RawQuery(query)| async move {
            one_of(probes, &name, &watched, query).await
        };
        router = router.route(path, get(all)).route(path_of_one, get(one));
    }
    router
}

/// Serves `/health` in etcd's format: `{"health":"true"}`, or `"false"` and the reason.
async fn health(
    State(watched): State<Watched>,
    RawQuery(query): RawQuery,
) -> (StatusCode, Json<Value>) {
    let query = query.unwrap_or_default();
    let alarms = watched.member.store().alarms();
    let outcome = if lacks_space(&alarms, &query) {
        Err(ServiceError::unavailable("ALARM NOSPACE"))
    } else if query.contains("serializable=true") {
        own_state(&watched)
    } else {
        majority(&watched).await
    };
    let counts = &watched.health_checks;
    let (status, reason, count) = match &outcome {
        Ok(()) => (StatusCode::OK, "", &counts.successes),
        Err(status) => (
            StatusCode::SERVICE_UNAVAILABLE,
            status.message(),
            &counts.failures,
        ),
    };
    count.fetch_add(1, Ordering::Relaxed);
    let health = outcome.is_ok().to_string();
    (status, Json(json!({ "health": health, "reason": reason })))
}

/// Whether a `NOSPACE` alarm is active and the query lacks `exclude=NOSPACE`. Unlike in etcd, a `CORRUPT` alarm does
/// not count: the affected member exits, and the others are healthy.
fn lacks_space(alarms: &[AlarmMember], query: &str) -> bool {
    let is_on = |known: &AlarmMember| known.alarm() == AlarmType::Nospace;
    alarms.iter().any(is_on) && query.split('&').all(|part| part != "exclude=NOSPACE")
}

/// Runs only the named check, which cannot be excluded.
async fn one_of(
    probes: &[Probe],
    name: &str,
    watched: &Watched,
    query: Option<String>,
) -> (StatusCode, String) {
    let Some(probe) = probes.iter().find(|probe| probe.name() == name) else {
        let names: Vec<_> = probes.iter().map(|probe| probe.name()).collect();
        let text = format!("no such check; use one of: {}\n", names.join(", "));
        return (StatusCode::NOT_FOUND, text);
    };
    let mut options = Options::parse(query);
    options.excluded.clear();
    options.run(watched, &[*probe]).await
}

async fn readyz_registry(
    State(watched): State<Watched>,
    RawQuery(query): RawQuery,
) -> (StatusCode, String) {
    Options::parse(query).respond(&registry_checks(&watched.member))
}

/// The conditions for serving registration and discovery.
///
/// The warm-up is not among them: it waits for clients to register again, and behind a load balancer they can reach
/// only nodes that are ready.
pub(super) fn registry_checks(member: &Member) -> [Check; 3] {
    let own = member.options().member_id;
    let members = member.node().status().members;
    let is_member = members.iter().any(|known| known.id == own);
    let mut seen = member.registry().members().into_iter();
    let own = seen.find(|seen| seen.id == own);
    let own = own.and_then(|own| own.node).unwrap_or_default();
    let is_running = !member.draining().is_cancelled();
    [
        (
            "membership",
            is_member && !member.awaits_users(),
            if is_member {
                "this node needs a quorum to learn whether authentication is enabled"
            } else {
                "this node has not joined its cluster yet"
            },
        ),
        ("data_nodes", !own.is_cut_off, "no data node is reachable"),
        ("shutdown", is_running, "the server is shutting down"),
    ]
    .map(|(name, holds, why)| {
        (
            name,
            holds
                .then_some(())
                .ok_or_else(|| ServiceError::unavailable(why)),
        )
    })
}

fn own_state(watched: &Watched) -> Result<(), ServiceError> {
    match watched.member.store().fault() {
        None => Ok(()),
        Some(fault) => Err(ServiceError::unavailable(fault.to_string())),
    }
}

async fn majority(watched: &Watched) -> Result<(), ServiceError> {
    if watched.member.stopping().is_cancelled() {
        return Err(service_error::server_stopped());
    }
    if !watched.member.has_leader() {
        return Err(service_error::no_leader());
    }
    let answered = tokio::time::timeout(PATIENCE, watched.member.read_barrier());
    let too_late = |_| {
        Err(ServiceError::unavailable(
            "no response from a majority of members",
        ))
    };
    answered.await.unwrap_or_else(too_late)
}

/// The query of `/livez` and `/readyz`: `verbose`, and `exclude=CHECK` any number of times.
struct Options {
    verbose: bool,
    excluded: Vec<String>,
}

impl Options {
    fn parse(query: Option<String>) -> Self {
        let query = query.unwrap_or_default();
        let mut pairs = url::form_urlencoded::parse(query.as_bytes());
        let mut excluded = Vec::new();
        for (_, names) in pairs.filter(|(key, _)| key == "exclude") {
            excluded.extend(names.split(',').map(|name| name.trim().to_owned()));
        }
        Self {
            verbose: pairs.any(|(key, _)| key == "verbose"),
            excluded,
        }
    }

    /// An unknown name excludes nothing and is no error, so that probes written for etcd's checks work.
    fn excludes(&self, check: &str) -> bool {
        self.excluded.iter().any(|name| name == check)
    }

    async fn run(&self, watched: &Watched, probes: &[Probe]) -> (StatusCode, String) {
        let mut checks = Vec::new();
        for probe in probes {
            // An excluded check must not cost its timeout either.
            let outcome = if self.excludes(probe.name()) {
                Ok(())
            } else {
                probe.run(watched).await
            };
            checks.push((probe.name(), outcome));
        }
        self.respond(&checks)
    }

    /// `ok`, or a line for each check if one fails or the caller wants them.
    fn respond(&self, checks: &[Check]) -> (StatusCode, String) {
        let passes = |(name, outcome): &Check| outcome.is_ok() || self.excludes(name);
        let healthy = checks.iter().all(passes);
        if healthy && !self.verbose {
            return (StatusCode::OK, "ok\n".to_owned());
        }
        let lines = checks.iter().map(|(name, outcome)| match outcome {
            _ if self.excludes(name) => format!("[+]{name} excluded\n"),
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
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_check_counts_unless_it_is_excluded() {
        let checks = [("a", Ok(())), ("b", Err(service_error::no_leader()))];
        let failed = "[+]a ok\n[-]b failed: etcdserver: no leader\nnot ok\n";
        for (query, code, text) in [
            ("", 503, failed),
            ("exclude=bb&exclude=", 503, failed),
            ("exclude=b", 200, "ok\n"),
            ("exclude=data_corruption&exclude=b", 200, "ok\n"),
            ("exclude=a%2C+b", 200, "ok\n"),
            ("verbose&exclude=b", 200, "[+]a ok\n[+]b excluded\nok\n"),
        ] {
            let (status, body) = Options::parse(Some(query.to_owned())).respond(&checks);
            assert_eq!((status.as_u16(), &*body), (code, text), "{query}");
        }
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
