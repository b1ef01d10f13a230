//! The flags that describe an instance and its probe, for `quorate register` and `quorate persistent add`.

use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use quorate_proto::v1::probe::Kind;
use quorate_proto::v1::{Probe, TlsProbe};
use quorate_server_base::failure::warn;
use quorate_server_base::probe::syntax;
use quorate_tls::{ClientOptions, Connector};
use quorate_types::{Error, ErrorCode, input};

use super::super::seconds;

#[derive(Args, Debug)]
pub struct InstanceArguments {
    /// Service name
    pub service: String,
    /// Address at which consumers reach the instance, or a port alone
    #[arg(value_name = "HOST:PORT", value_parser = address)]
    pub address: String,
    /// Instance ID, unique within the service [default: the address]
    #[arg(long)]
    pub(crate) id: Option<String>,
    /// Relative load-balancing weight, from 0 to 65535
    #[arg(long, default_value_t = 100, value_parser = input::count::<u16>)]
    pub(crate) weight: u16,
    /// Zone of the instance, such as a rack or availability zone
    #[arg(long, default_value = "", hide_default_value = true)]
    pub zone: String,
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
    pub metadata: Vec<(String, String)>,
}

pub(crate) fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE".to_owned()),
    }
}

pub(crate) fn address(text: &str) -> Result<String, Infallible> {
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
    /// Health check of the instance's address: tcp, http:/PATH, grpc or grpc:SERVICE; over TLS, https:/PATH, grpcs or
    /// grpcs:SERVICE [default: none, always up]
    #[arg(long, value_name = "KIND", value_parser = syntax::parse_kind)]
    probe: Option<Kind>,
    /// Interval between probes, from 100ms to 1h
    #[arg(long, value_name = "DURATION", default_value = syntax::DEFAULT_INTERVAL, value_parser = seconds, requires = "probe")]
    interval: Duration,
    /// Timeout of a probe, at most 1m
    #[arg(long, value_name = "DURATION", default_value = syntax::DEFAULT_TIMEOUT, value_parser = seconds, requires = "probe")]
    timeout: Duration,
    /// Consecutive successes that mark the instance up, from 1 to 100
    #[arg(long, value_name = "N", default_value_t = syntax::DEFAULT_RISE, value_parser = input::count::<u32>, requires = "probe")]
    rise: u32,
    /// Consecutive failures that mark the instance down, from 1 to 100
    #[arg(long, value_name = "N", default_value_t = syntax::DEFAULT_FALL, value_parser = input::count::<u32>, requires = "probe")]
    fall: u32,
    /// PEM CAs that a probe over TLS trusts [default: those of the machine that probes]
    #[arg(long, value_name = "FILE", requires = "probe")]
    probe_ca: Option<PathBuf>,
    /// Name that the instance's certificate must have [default: the host of its address]
    #[arg(long, value_name = "NAME", requires = "probe")]
    probe_server_name: Option<String>,
    /// Accept any certificate from the instance
    #[arg(long, requires = "probe", conflicts_with = "probe_ca")]
    probe_skip_verify: bool,
}

/// The client certificate of a probe that this process runs.
#[derive(Args, Debug)]
pub(crate) struct ProbeCertificate {
    /// PEM certificate that a probe over TLS presents
    #[arg(long, value_name = "FILE", requires = "probe")]
    probe_cert: Option<PathBuf>,
    /// PEM key of --probe-cert [default: the same file]
    #[arg(long, value_name = "FILE", requires = "probe_cert")]
    probe_key: Option<PathBuf>,
}

impl ProbeArguments {
    /// The probe for the servers, which cannot read this machine's files: it contains its CAs.
    pub(crate) fn for_servers(&self) -> Result<Option<Probe>, Error> {
        let mut pem = String::new();
        if let Some(path) = &self.probe_ca {
            for der in quorate_tls::read_roots(path)?.1 {
                let lines: Vec<String> = der.chunks(48).map(|line| STANDARD.encode(line)).collect();
                pem += &format!(
                    "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
                    lines.join("\n")
                );
            }
        }
        self.probe(pem, false)
    }

    /// The probe for this process, and the connector that follows its files.
    pub(crate) fn for_here(
        &self,
        own: &ProbeCertificate,
    ) -> Result<Option<(Probe, Connector)>, Error> {
        let Some(probe) = self.probe(String::new(), own.probe_cert.is_some())? else {
            return Ok(None);
        };
        quorate_server_base::probe::check(&probe)?;
        let connector = Connector::new(&ClientOptions {
            ca: self.probe_ca.clone(),
            cert: own.probe_cert.clone(),
            key: own.probe_key.clone().or_else(|| own.probe_cert.clone()),
            ..ClientOptions::default()
        })?;
        Ok(Some((probe, connector)))
    }

    fn probe(&self, ca_pem: String, has_certificate: bool) -> Result<Option<Probe>, Error> {
        let has_tls_flag = has_certificate
            || self.probe_ca.is_some()
            || self.probe_server_name.is_some()
            || self.probe_skip_verify;
        let kind = match self.probe.clone() {
            None => return Ok(None),
            Some(Kind::Tls(tls)) => Kind::Tls(TlsProbe {
                ca_pem,
                server_name: self.probe_server_name.clone().unwrap_or_default(),
                skip_verify: self.probe_skip_verify,
                ..tls
            }),
            Some(_) if has_tls_flag => {
                let why = "the probe has TLS options but no TLS; use --probe https:/PATH or --probe grpcs";
                return Err(Error::new(ErrorCode::InvalidArgument, why));
            }
            Some(kind) => kind,
        };
        let millis = |time: Duration| u32::try_from(time.as_millis()).unwrap_or(u32::MAX);
        Ok(Some(Probe {
            kind: Some(kind),
            interval_ms: millis(self.interval),
            timeout_ms: millis(self.timeout),
            rise: self.rise,
            fall: self.fall,
        }))
    }
}
