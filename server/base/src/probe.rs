//! Finding out whether a persistent instance is up: by TCP, HTTP, or gRPC's health protocol, the last two also over
//! TLS, with rise and fall as HAProxy has them.

pub mod checks;
mod http;
mod pool;
pub mod syntax;
mod tls;

use std::error::Error as _;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use quorate_http::connect;
pub use quorate_http::resolve;
use quorate_proto::v1::probe::Kind;
use quorate_proto::v1::tls_probe::Request;
use quorate_proto::v1::{CheckRequest, Probe};
use quorate_tls::Connector;
use quorate_types::Error;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

pub use self::http::Busy;
pub use self::pool::{Lane, Pool, max_in_flight};
use crate::dial::dial;

use crate::printable::printable;
use crate::service_error::invalid;

/// The characters that are kept of a failed probe's output.
const MAX_OUTPUT: usize = 320;

/// # Errors
/// `InvalidArgument` if it can't be carried out.
pub fn check(probe: &Probe) -> Result<(), Error> {
    let kind = match &probe.kind {
        Some(Kind::Tls(settings)) => {
            tls::check(settings)?;
            settings.request.clone().map(|request| match request {
                Request::HttpPath(path) => Kind::HttpPath(path),
                Request::GrpcService(service) => Kind::GrpcService(service),
            })
        }
        Some(Kind::Checks(all)) => return checks::check(all),
        kind => kind.clone(),
    };
    let why = match &kind {
        None => "has no kind",
        Some(Kind::HttpPath(text) | Kind::GrpcService(text)) if text.len() > 1024 => {
            "has a path or name of over 1024 bytes"
        }
        Some(Kind::HttpPath(path))
            if !path.starts_with('/') || path.parse::<::http::Uri>().is_err() =>
        {
            "needs a path such as /health"
        }
        _ if !(100..=3_600_000).contains(&probe.interval_ms) => {
            "needs an interval of 100 ms to 1 h"
        }
        _ if !(1..=60_000).contains(&probe.timeout_ms) => "needs a timeout of 1 ms to 1 min",
        _ if ![probe.rise, probe.fall]
            .iter()
            .all(|count| (1..=100).contains(count)) =>
        {
            "needs a rise and a fall of 1 to 100"
        }
        _ => return Ok(()),
    };
    Err(invalid(format!("the probe {why}")))
}

/// Probes `host:port` once, over a new connection. `own` has the prober's certificate and CAs, for a probe over TLS.
///
/// # Errors
/// What is wrong with it, for people.
pub async fn run(probe: &Probe, address: &str, own: &Connector) -> anyhow::Result<()> {
    run_with(probe, None, address, own).await
}

const TIMED_OUT: &str = "the probe timed out";

/// With `check`, an HTTP probe follows the rules of a Consul check, and may fail with [`Busy`].
async fn run_with(
    probe: &Probe,
    check: Option<&CheckRequest>,
    address: &str,
    own: &Connector,
) -> anyhow::Result<()> {
    let time = Duration::from_millis(probe.timeout_ms.into());
    let probing = async {
        match &probe.kind {
            Some(Kind::HttpPath(path)) => http::probe(address, path, None, check, own, time).await,
            Some(Kind::GrpcService(service)) => ask_health(address, service, None).await,
            Some(Kind::Tls(settings)) => {
                let tls = tls::connector(settings, own, address)?;
                match settings.request.as_ref().context("the probe has no kind")? {
                    Request::HttpPath(path) => {
                        http::probe(address, path, Some(tls), check, own, time).await
                    }
                    Request::GrpcService(service) => ask_health(address, service, Some(&tls)).await,
                }
            }
            Some(Kind::Checks(_)) => Err(anyhow!("the probe belongs to a Consul registration")),
            Some(Kind::Tcp(_)) | None => connect(address).await.map(drop),
        }
    };
    tokio::time::timeout(time, probing)
        .await
        .context(TIMED_OUT)?
}

/// A failed probe's output. The target wrote part of it, so it is made one short line without control characters.
pub fn output(error: &anyhow::Error) -> String {
    let text = format!("{error:#}");
    let words: Vec<_> = text.split_whitespace().collect();
    printable(&words.join(" "), MAX_OUTPUT)
}

async fn ask_health(address: &str, service: &str, tls: Option<&Connector>) -> anyhow::Result<()> {
    let scheme = if tls.is_some() { "https" } else { "http" };
    let origin: ::http::Uri = format!("{scheme}://{address}").parse()?;
    let mut channel = Err("the host has no address".to_owned());
    for one in resolve(address).await? {
        channel = dial(&one.to_string(), tls, |to| to.origin(origin.clone())).await;
        if channel.is_ok() {
            break;
        }
    }
    let channel = channel.map_err(anyhow::Error::msg)?;
    let answer = HealthClient::new(channel)
        .check(HealthCheckRequest {
            service: service.to_owned(),
        })
        .await
        .map_err(|status| {
            let (code, message) = (status.code(), status.message());
            // A transport error says nothing but through its source.
            let causes = std::iter::successors(status.source(), |&cause| cause.source());
            let cause = causes.last().map(|cause| format!(": {cause}"));
            anyhow!(
                "the health check returned {code:?}: {message}{}",
                cause.unwrap_or_default()
            )
        })?;
    let status = answer.get_ref().status();
    ensure!(
        status == ServingStatus::Serving,
        "the health status is {}",
        status.as_str_name()
    );
    Ok(())
}

/// What a series of probes comes to.
pub struct Verdict {
    /// `None`: the first probe decides.
    is_up: Option<bool>,
    /// How many in a row have said otherwise.
    against: u32,
}

impl Verdict {
    pub fn new(is_up: Option<bool>) -> Self {
        Self { is_up, against: 0 }
    }

    /// Counts a probe; whether the verdict is what that says from now on, and was not before.
    pub fn turns(&mut self, passed: bool, probe: &Probe) -> bool {
        self.against = if self.is_up == Some(passed) {
            0
        } else {
            self.against + 1
        };
        let turns =
            self.is_up.is_none() || self.against >= if passed { probe.rise } else { probe.fall };
        if turns {
            *self = Self::new(Some(passed));
        }
        turns
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_series_turns_the_verdict() {
        let probe = Probe {
            rise: 2,
            fall: 3,
            ..Probe::default()
        };
        let mut verdict = Verdict::new(None);
        let turn = |result| {
            if verdict.turns(result == '+', &probe) {
                result
            } else {
                ' '
            }
        };
        assert_eq!(
            "+--+---+-+++".chars().map(turn).collect::<String>(),
            "+     -   + "
        );
    }
}
