//! Finding out whether a persistent instance is up: by TCP, HTTP, or gRPC's health protocol, with rise and fall as
//! HAProxy has them.

use std::convert::identity;
use std::time::Duration;

use anyhow::{Context, ensure};
use http::header::{CONNECTION, HOST, USER_AGENT};
use hyper_util::rt::TokioIo;
use quorate_proto::v1::Probe;
use quorate_proto::v1::probe::Kind;
use quorate_types::{Error, ErrorCode};
use tokio::net::TcpStream;
use tokio_util::task::AbortOnDropHandle;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::dial::dial;

/// # Errors
/// `InvalidArgument` if it can't be carried out.
pub(crate) fn check(probe: &Probe) -> Result<(), Error> {
    let why = match &probe.kind {
        None => "has no kind",
        Some(Kind::HttpPath(text) | Kind::GrpcService(text)) if text.len() > 1024 => {
            "has a path or name of over 1024 bytes"
        }
        Some(Kind::HttpPath(path))
            if !path.starts_with('/') || path.parse::<http::Uri>().is_err() =>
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
    Err(Error::new(
        ErrorCode::InvalidArgument,
        format!("the probe {why}"),
    ))
}

/// Probes `host:port` once, over a new connection.
///
/// # Errors
/// What is wrong with it, for people.
pub(crate) async fn run(probe: &Probe, address: &str) -> anyhow::Result<()> {
    let probing = async {
        match &probe.kind {
            Some(Kind::HttpPath(path)) => get(address, path).await,
            Some(Kind::GrpcService(service)) => ask_health(address, service).await,
            Some(Kind::Tcp(_)) | None => Ok(TcpStream::connect(address).await.map(drop)?),
        }
    };
    let time = Duration::from_millis(probe.timeout_ms.into());
    tokio::time::timeout(time, probing)
        .await
        .context("the probe timed out")?
}

async fn get(address: &str, path: &str) -> anyhow::Result<()> {
    let socket = TokioIo::new(TcpStream::connect(address).await?);
    let (mut requests, connection) = hyper::client::conn::http1::handshake(socket).await?;
    let _connection = AbortOnDropHandle::new(tokio::spawn(connection));
    let request = http::Request::get(path)
        .header(HOST, address)
        .header(USER_AGENT, "quorate-probe")
        .header(CONNECTION, "close");
    let status = requests
        .send_request(request.body(String::new())?)
        .await?
        .status();
    ensure!(
        status.is_success() || status.is_redirection(),
        "the response status is {status}"
    );
    Ok(())
}

async fn ask_health(address: &str, service: &str) -> anyhow::Result<()> {
    let channel = dial(address, identity).await.map_err(anyhow::Error::msg)?;
    let answer = HealthClient::new(channel)
        .check(HealthCheckRequest {
            service: service.to_owned(),
        })
        .await?;
    let status = answer.get_ref().status();
    ensure!(
        status == ServingStatus::Serving,
        "the health status is {}",
        status.as_str_name()
    );
    Ok(())
}

/// What a series of probes comes to.
pub(crate) struct Verdict {
    /// `None`: the first probe decides.
    is_up: Option<bool>,
    /// How many in a row have said otherwise.
    against: u32,
}

impl Verdict {
    pub(crate) fn new(is_up: Option<bool>) -> Self {
        Self { is_up, against: 0 }
    }

    /// Counts a probe; whether the verdict is what that says from now on, and was not before.
    pub(crate) fn turns(&mut self, passed: bool, probe: &Probe) -> bool {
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
