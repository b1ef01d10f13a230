//! The flags that describe an instance and its probe, for `quorate register` and `quorate persistent add`.

use std::convert::Infallible;
use std::time::Duration;

use clap::Args;
use quorate_proto::v1::Probe;
use quorate_proto::v1::probe::Kind;
use quorate_types::input;

use super::super::seconds;
use crate::failure::warn;

#[derive(Args, Debug)]
pub(crate) struct InstanceArguments {
    /// Service name
    pub(crate) service: String,
    /// Address at which consumers reach the instance, or a port alone
    #[arg(value_name = "HOST:PORT", value_parser = address)]
    pub(crate) address: String,
    /// Instance ID, unique within the service [default: the address]
    #[arg(long)]
    pub(crate) id: Option<String>,
    /// Relative load-balancing weight, from 0 to 65535
    #[arg(long, default_value_t = 100, value_parser = input::count::<u16>)]
    pub(crate) weight: u16,
    /// Zone of the instance, such as a rack or availability zone
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) zone: String,
    /// Version of the application
    #[arg(
        long = "instance-version",
        value_name = "VERSION",
        default_value = "",
        hide_default_value = true
    )]
    pub(crate) version: String,
    /// Metadata entry; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    pub(crate) metadata: Vec<(String, String)>,
}

fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE".to_owned()),
    }
}

fn address(text: &str) -> Result<String, Infallible> {
    Ok(input::address(text).to_owned())
}

impl InstanceArguments {
    /// `--metadata a=1,b=2` is one entry, which is rarely what was meant.
    pub(crate) fn warn_of_joined_labels(&self) {
        for (key, value) in &self.metadata {
            if value
                .split_once(',')
                .is_some_and(|(_, rest)| rest.contains('='))
            {
                warn(format!(
                    "--metadata sets the one key {key:?} to {value:?}; to set several keys, repeat the flag"
                ));
            }
        }
    }
}

#[derive(Args, Debug)]
pub(crate) struct ProbeArguments {
    /// Health check of the instance's address: tcp, http:/PATH, grpc or grpc:SERVICE [default: none, always up]
    #[arg(long, value_name = "KIND", value_parser = kind)]
    probe: Option<Kind>,
    /// Interval between probes, from 100ms to 1h
    #[arg(long, value_name = "DURATION", default_value = "5", value_parser = seconds, requires = "probe")]
    interval: Duration,
    /// Timeout of a probe, at most 1m
    #[arg(long, value_name = "DURATION", default_value = "2", value_parser = seconds, requires = "probe")]
    timeout: Duration,
    /// Consecutive successes that mark the instance up, from 1 to 100
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = input::count::<u32>, requires = "probe")]
    rise: u32,
    /// Consecutive failures that mark the instance down, from 1 to 100
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = input::count::<u32>, requires = "probe")]
    fall: u32,
}

fn kind(text: &str) -> Result<Kind, String> {
    let (kind, rest) = text.split_once(':').unwrap_or((text, ""));
    let is = |name| input::is_name(kind, name);
    match rest {
        "" if is("tcp") => Ok(Kind::Tcp(true)),
        path if is("http") && !path.starts_with("//") => Ok(Kind::HttpPath(path.to_owned())),
        service if is("grpc") => Ok(Kind::GrpcService(service.to_owned())),
        _ => Err("expected tcp, http:/PATH, grpc or grpc:SERVICE".to_owned()),
    }
}

impl ProbeArguments {
    pub(crate) fn probe(&self) -> Option<Probe> {
        let millis = |time: Duration| u32::try_from(time.as_millis()).unwrap_or(u32::MAX);
        Some(Probe {
            kind: Some(self.probe.clone()?),
            interval_ms: millis(self.interval),
            timeout_ms: millis(self.timeout),
            rise: self.rise,
            fall: self.fall,
        })
    }
}
