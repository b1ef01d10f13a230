//! `quorate cert`: the certificates of a secure cluster, and its CA.

mod destination;
mod offline;

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use quorate::ErrorCode;
use quorate_auth::{ROOT, service_user};
use quorate_proto::v1::certificate_subject::Kind;
use quorate_proto::v1::revoke_certificates_request::Target;
use quorate_proto::v1::{self, IssuedCertificate, RotationStep, TrustBundleResponse};
use quorate_server_admin::Admin;
use quorate_server_base::authority::certificate::Fields;
use quorate_server_base::authority::{certificate, hex};
use quorate_server_base::failure::{Failure, warn};
use quorate_server_base::service_error::ServiceError;
use quorate_types::{Error, ServiceKey};

use self::destination::Destination;
use super::admin::answer;
use super::output::{Field, Printer};
use super::reach::first;
use super::{Connection, Ending, Required, With, failed, seconds, usage};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate cert issue --service shop
      Write shop.pem, whose holder may register as shop and discover all services
  quorate cert issue --for-user alice --ttl 30d
  quorate cert revoke --file shop.pem
  quorate cert root --data-dir /var/lib/quorate
      Replace a lost or expired root credential, without a running server

The cluster must run with --secure. A credentials file holds a key, its certificate and the CA; pass it with \
--credentials or QUORATE_CREDENTIALS. The key is created on this machine, and is not sent anywhere.";

#[derive(Debug, Subcommand)]
pub enum CertCommand {
    /// Write a credentials file for a service or a user
    Issue(IssueArguments),
    /// List the issued certificates that have not expired
    List,
    /// Revoke a certificate, or all of a holder's. Their open connections lose access too
    Revoke(RevokeArguments),
    /// Show the trusted CAs, or take a step of replacing the CA
    Ca {
        #[command(subcommand)]
        step: Option<CaCommand>,
    },
    /// Write a root credential from a data directory or the CA's files, without contacting a server
    Root(offline::RootArguments),
    /// Create a CA for 'quorate serve --ca-cert-file --ca-key-file', without contacting a server
    CreateCa(offline::CreateCaArguments),
}

#[derive(Debug, Subcommand)]
pub enum CaCommand {
    /// Print the trusted CA certificates as PEM
    Print,
    /// Step 1: create a second CA, which is trusted but does not sign yet
    Add,
    /// Step 2: sign with the new CA. Clients must trust it by now
    Switch,
    /// Step 3: stop trusting the old CA. Clients must have new certificates by now
    Drop,
}

#[derive(Args, Debug)]
#[command(group(clap::ArgGroup::new("holder").required(true).args(["service", "for_user"])))]
pub struct IssueArguments {
    /// Service, in --namespace, that the holder may register as. Its identity is created if necessary
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Existing user that the holder is
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    for_user: Option<String>,
    /// How long the certificate is valid
    #[arg(long, value_name = "DURATION", default_value = "365d", value_parser = seconds)]
    ttl: Duration,
    /// File to write, or - for stdout. It replaces only a file of the same holder [default: NAME.pem]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    mode: crate::file_mode::FileMode,
}

#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
pub struct RevokeArguments {
    /// Serial number, as in 'quorate cert list'
    #[arg(value_parser = serial_number)]
    serial: Option<Serial>,
    /// Certificate or credentials file. Only the certificate is sent
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// All certificates so far of this service, in --namespace
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// All certificates so far of this user. For root, that includes every member's root.pem, which is then renewed
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    for_user: Option<String>,
}

#[derive(Clone, Debug)]
struct Serial(Vec<u8>);

/// Reads hexadecimal digits, also as OpenSSL prints them: with colons, or after `serial=`.
fn serial_number(text: &str) -> Result<Serial, String> {
    let text = text.trim().to_ascii_lowercase().replace(':', "");
    let digits = text.trim_start_matches("serial=").trim_start_matches("0x");
    let digits: Option<Vec<u32>> = digits.chars().map(|digit| digit.to_digit(16)).collect();
    let digits = digits.filter(|digits| !digits.is_empty());
    let digits =
        digits.ok_or("expected a hexadecimal serial number; to revoke a file, use --file")?;
    let byte = |pair: &[u32]| pair.iter().fold(0, |high, low| high * 16 + low) as u8;
    Ok(Serial(digits.rchunks(2).rev().map(byte).collect()))
}

pub(super) async fn run(command: With<Required<CertCommand>>) -> Ending<()> {
    let connection = &command.connection;
    match command.arguments.action {
        CertCommand::Issue(arguments) => issue(connection, arguments).await,
        CertCommand::List => {
            let (server, _) = reach(connection).await?;
            print(connection, list(connection, &server).await?)
        }
        CertCommand::Revoke(arguments) => revoke(connection, arguments).await,
        CertCommand::Ca { step } => ca(connection, step).await,
        CertCommand::Root(arguments) => offline::root(arguments),
        CertCommand::CreateCa(arguments) => offline::create_ca(&arguments),
    }
}

async fn issue(connection: &Connection, arguments: IssueArguments) -> Result<(), Failure> {
    let name = arguments.service.as_ref().or(arguments.for_user.as_ref());
    let default = format!("{}.pem", name.map_or("", String::as_str).replace('/', "-"));
    let (subject, user) = subject(connection, arguments.service, arguments.for_user)?;
    let destination = Destination::check(arguments.out.unwrap_or(default.into()), &user)?;
    let key = certificate::new_key().map_err(local)?;
    let request = v1::IssueCertificateRequest {
        subject: Some(subject),
        csr: certificate::signing_request(&key).map_err(local)?,
        ttl_seconds: arguments.ttl.as_secs(),
    };
    let (server, _) = reach(connection).await?;
    let issued = call(connection, server.issue_certificate(request)).await?;
    let text = certificate::credentials(&key, &issued.certificate, &issued.trusted);
    if destination.write(&text, arguments.mode)? {
        print(connection, issued.record.into_iter().collect())?;
    }
    Ok(())
}

async fn revoke(connection: &Connection, arguments: RevokeArguments) -> Result<(), Failure> {
    let is_root = arguments.for_user.as_deref() == Some(ROOT);
    let target = match (arguments.serial, arguments.file) {
        (Some(Serial(serial)), _) => Target::Serial(serial),
        (None, Some(file)) => {
            let chain = quorate_tls::read_certificates(&file).map_err(local)?;
            Target::Certificate(chain.first().map(|der| der.to_vec()).unwrap_or_default())
        }
        (None, None) => {
            Target::Subject(subject(connection, arguments.service, arguments.for_user)?.0)
        }
    };
    let request = v1::RevokeCertificatesRequest {
        target: Some(target),
    };
    let (server, _) = reach(connection).await?;
    let revoked = call(connection, server.revoke_certificates(request)).await?;
    if is_root {
        warn(
            "all of root's certificates are revoked; each member writes a new root.pem into its data directory",
        );
    }
    print(connection, revoked.certificates)
}

async fn ca(connection: &Connection, command: Option<CaCommand>) -> Result<(), Failure> {
    let printer = Printer::new(connection.output);
    let (server, mut bundle) = reach(connection).await?;
    let step = match command {
        None => None,
        Some(CaCommand::Print) => {
            return printer.raw(certificate::pem(&bundle.certificates).trim_end().as_bytes());
        }
        Some(CaCommand::Add) => Some(RotationStep::Add),
        Some(CaCommand::Switch) => Some(RotationStep::Switch),
        Some(CaCommand::Drop) => Some(RotationStep::Drop),
    };
    if let Some(step) = step {
        let is_drop = step == RotationStep::Drop;
        let before = if is_drop {
            count_valid(connection, &server).await?
        } else {
            0
        };
        let rotating = server.rotate_ca(v1::RotateCaRequest { step: step.into() });
        bundle = call(connection, rotating).await?;
        // A new connection may fail now, if the caller's own certificate was of the old CA.
        if is_drop && let Ok(after) = count_valid(connection, &server).await {
            let ended = before.saturating_sub(after);
            warn(format_args!(
                "issued certificates that ended with the old CA: {ended}; 'quorate cert list' shows them as revoked"
            ));
        }
    }
    let mut rows = Vec::new();
    for (index, der) in (0..).zip(&bundle.certificates) {
        let ca = Fields::of(der).map_err(local)?;
        rows.push(vec![
            ca.common_name.into(),
            (index == bundle.signer).into(),
            ca.expires.saturating_mul(1_000).into(),
            hex(&ca.pin).into(),
        ]);
    }
    printer.rows(&["name", "signs", "expires_at_ms", "key_sha256"], rows)
}

async fn count_valid(connection: &Connection, server: &Admin) -> Result<usize, Failure> {
    let all = list(connection, server).await?;
    Ok(all.iter().filter(|one| !one.revoked).count())
}

async fn list(connection: &Connection, server: &Admin) -> Result<Vec<IssuedCertificate>, Failure> {
    let listing = server.list_certificates(v1::ListCertificatesRequest {});
    Ok(call(connection, listing).await?.certificates)
}

/// The subject of a request, and the name of its user.
fn subject(
    connection: &Connection,
    service: Option<String>,
    user: Option<String>,
) -> Result<(v1::CertificateSubject, String), Failure> {
    let (kind, user) = match (service, user.unwrap_or_default()) {
        (Some(name), _) => {
            let service = ServiceKey::new(&connection.namespace, name.trim()).map_err(local)?;
            (Kind::Service((&service).into()), service_user(&service))
        }
        (None, user) => (Kind::User(user.clone()), user),
    };
    Ok((v1::CertificateSubject { kind: Some(kind) }, user))
}

fn print(connection: &Connection, certificates: Vec<IssuedCertificate>) -> Result<(), Failure> {
    const FIELDS: [Field<IssuedCertificate>; 5] = [
        ("serial", |one| hex(&one.serial).into()),
        ("user", |one| one.user.as_str().into()),
        ("spiffe_id", |one| one.uri.clone().into()),
        ("expires_at_ms", |one| {
            one.expires.saturating_mul(1_000).into()
        }),
        ("revoked", |one| one.revoked.into()),
    ];
    Printer::new(connection.output).list(&FIELDS, &certificates)
}

/// A server that responds, and the CAs that it trusts.
pub(super) async fn reach(
    connection: &Connection,
) -> Result<(Admin, TrustBundleResponse), Failure> {
    let (server, bundle) = first(connection, |channel: Admin| async move {
        match channel.trust_bundle(v1::TrustBundleRequest {}).await {
            Err(status) if status.code() != ErrorCode::FailedPrecondition => Err(status),
            bundle => Ok((channel, bundle)),
        }
    })
    .await?;
    Ok((server, answer(bundle)?))
}

/// Bounds a request by `--request-timeout`.
pub(super) async fn call<T>(
    connection: &Connection,
    request: impl Future<Output = Result<T, ServiceError>>,
) -> Result<T, Failure> {
    let timeout = connection.request_timeout;
    let late = || ServiceError::unavailable(format!("no response within {timeout:?}"));
    let response = tokio::time::timeout(timeout, Box::pin(request)).await;
    answer(response.unwrap_or_else(|_| Err(late())))
}

/// An error that arose on this machine. Its message has the next step.
fn local(error: Error) -> Failure {
    match error.code() {
        quorate_types::ErrorCode::InvalidArgument => usage(error),
        _ => failed(error),
    }
}
