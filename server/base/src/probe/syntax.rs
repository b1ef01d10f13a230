//! How people write a probe, on the command line and in the HTTP API.

use quorate_proto::v1::TlsProbe;
use quorate_proto::v1::probe::Kind;
use quorate_proto::v1::tls_probe::Request;
use quorate_types::input;

/// The default probe interval, in seconds.
pub const DEFAULT_INTERVAL: &str = "5";
pub const DEFAULT_TIMEOUT: &str = "2";
pub const DEFAULT_RISE: u32 = 2;
pub const DEFAULT_FALL: u32 = 3;

/// Reads a kind, such as `http:/health`.
pub fn parse_kind(text: &str) -> Result<Kind, String> {
    let (kind, rest) = text.split_once(':').unwrap_or((text, ""));
    let is = |name| input::is_name(kind, name);
    let tls = |request| {
        Kind::Tls(TlsProbe {
            request: Some(request),
            ..TlsProbe::default()
        })
    };
    match rest {
        "" if is("tcp") => Ok(Kind::Tcp(true)),
        path if is("http") && !path.starts_with("//") => Ok(Kind::HttpPath(path.to_owned())),
        service if is("grpc") => Ok(Kind::GrpcService(service.to_owned())),
        path if is("https") && !path.starts_with("//") => {
            Ok(tls(Request::HttpPath(path.to_owned())))
        }
        service if is("grpcs") => Ok(tls(Request::GrpcService(service.to_owned()))),
        _ => Err(
            "expected tcp, http:/PATH, grpc or grpc:SERVICE, or https or grpcs for TLS".to_owned(),
        ),
    }
}

/// The inverse of [`parse_kind`]. A Consul registration's probes are listed, without their secrets.
pub fn kind_text(kind: Kind) -> String {
    match kind {
        Kind::Tls(tls) => match tls.request {
            Some(Request::HttpPath(path)) => format!("https:{path}"),
            Some(Request::GrpcService(service)) => format!("grpcs:{service}"),
            None => "tls".to_owned(),
        },
        Kind::Checks(all) => {
            let kinds = all.probes.into_iter().filter_map(|one| one.probe?.kind);
            Vec::from_iter(kinds.map(kind_text)).join(", ")
        }
        Kind::Tcp(_) => "tcp".to_owned(),
        Kind::HttpPath(path) => format!("http:{path}"),
        Kind::GrpcService(service) => format!("grpc:{service}"),
    }
}
