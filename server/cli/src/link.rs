//! `quorate link`: the cluster's region, and its links to other regions.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Args, Subcommand, ValueEnum};
use quorate_proto::v1;
use quorate_proto::v1::change_links_request::Change;
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::links::state::{LinkExport, LinkImport, LinkState, Links};
use quorate_server_base::links::token;
use quorate_server_base::printable::printable;
use quorate_server_base::readable::duration;
use quorate_server_base::role_json::service_scope;
use quorate_types::input;
use serde_json::json;

use super::admin::{once, once_with};
use super::input_file::read_text;
use super::output::{Field, Format, Printer};
use super::{Connection, Ending, Signed, progress, seconds, seconds_or_zero};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate link region eu
      In each cluster, name its region
  (umask 077; quorate link export us 'shop/*' > eu-token)
      In eu, let us copy the services of a namespace
  quorate link import eu-token
      In us, start to copy them. For the other direction, do the same the other way round
  quorate link drain --over 5m
      Move this region's calls to the other regions
  quorate link restore --over 5m

Callers stay in their region while it has instances that can take calls; see 'regions' in 'quorate policy'.";

const MAX_FILE_BYTES: usize = 64 << 10;
/// The server tries a token before it stores it.
const TOKEN_CHECK_TIME: Duration = Duration::from_secs(2);
/// Longer than the servers share a report, which may be about a link's former token.
const POLL_INTERVAL: Duration = Duration::from_millis(400);

#[derive(Debug, Subcommand)]
pub enum Action {
    /// Show the region and its links (the default)
    #[command(alias = "status")]
    List,
    /// Name this cluster's region
    Region {
        /// Such as eu-west
        name: String,
    },
    /// Let another region copy some services. The first time, it prints that region's token
    Export(ExportArguments),
    /// Copy the services that another region exports, and wait until they are here
    Import(ImportArguments),
    /// Remove a link. The copies of an import go at once; those of an export stay as long as the other region keeps stale ones
    Remove {
        /// Which of the two links with that region
        direction: Direction,
        /// Name of the other region
        region: String,
    },
    /// Move the calls of this region to the regions that it imports, and keep those of other regions away
    Drain {
        /// The part of the calls to move
        #[arg(long, value_name = "PERCENT", default_value = "100", value_parser = input::percent)]
        percent: u8,
        #[command(flatten)]
        pace: Pace,
    },
    /// End a drain
    Restore(Pace),
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Direction {
    Import,
    Export,
}

#[derive(Args, Debug)]
pub struct Pace {
    /// How long the move takes; 0 for at once. The servers carry it out, and the command does not wait
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = seconds_or_zero)]
    over: Duration,
}

#[derive(Args, Debug)]
pub struct ExportArguments {
    /// Name of the other region
    region: String,
    /// All services that it may copy, as NAME or NAMESPACE/NAME. A * stands for any namespace, or the rest of a name
    #[arg(required = true, value_name = "SERVICE")]
    services: Vec<String>,
    /// Print a new token, which ends the earlier one
    #[arg(long)]
    new_token: bool,
    /// Comma-separated addresses at which the other region reaches this cluster's members [default: the advertised
    /// ones, also of later members]
    #[arg(long, value_name = "HOST:PORT")]
    address: Vec<String>,
    /// The CA of this cluster's server certificates, for the token [default: the cluster's own with --secure;
    /// otherwise the other region's system CAs]
    #[arg(long, value_name = "FILE")]
    server_ca: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub struct ImportArguments {
    /// File with the token, or - for stdin
    #[arg(value_name = "FILE")]
    token: String,
    /// How long the copies stay after the link has broken, from 5s to 7d [default: 10m, or as before]
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    keep: Option<Duration>,
    /// PEM file with a client certificate and its key, if the other region's servers require one [default: as before]
    #[arg(long, value_name = "FILE")]
    client_identity: Option<PathBuf>,
    /// Do not wait until the link is up
    #[arg(long)]
    no_wait: bool,
}

pub(super) async fn run(arguments: Signed<Action>) -> Ending<()> {
    let Signed {
        action,
        signing,
        connection,
    } = arguments;
    let drain = |percent: u8, pace: &Pace| {
        Change::Drain(v1::DrainRegion {
            percent: percent.into(),
            over_ms: u64::try_from(pace.over.as_millis()).unwrap_or(u64::MAX),
        })
    };
    let action = action.unwrap_or(Action::List);
    let change = match &action {
        Action::List => return print(&connection, &list(&connection).await?),
        Action::Region { name } => Change::SetRegion(name.clone()),
        Action::Export(export) => export.change(&connection)?,
        Action::Import(import) => import.change()?,
        Action::Remove {
            direction: Direction::Import,
            region,
        } => Change::RemoveImport(region.clone()),
        Action::Remove {
            direction: Direction::Export,
            region,
        } => Change::RemoveExport(region.clone()),
        Action::Drain { percent, pace } => drain(*percent, pace),
        Action::Restore(pace) => drain(0, pace),
    };
    let request = v1::ChangeLinksRequest {
        change: Some(change),
        signature: Some(signing.into()),
    };
    let send = |server: Admin| server.change_links(request);
    let changed = once_with(&connection, TOKEN_CHECK_TIME, send).await?;
    for warning in &changed.warnings {
        warn(printable(warning, usize::MAX));
    }
    let region = &*printable(&changed.region, usize::MAX).to_string();
    let mut document = json!({"region": region});
    let text = match action {
        // Only the token goes to stdout, so that it can be redirected.
        Action::Export(_) if changed.token.is_empty() => {
            warn(format!(
                "the export to {region} is changed, and its token stays valid; --new-token prints another"
            ));
            if Printer::new(connection.output).format() == Format::Table {
                return Ok(());
            }
            String::new()
        }
        Action::Export(_) => {
            crate::output::protect_stdout()?;
            document["token"] = changed.token.as_str().into();
            changed.token
        }
        Action::Import(import) if !import.no_wait => {
            let link = until_up(&connection, region).await?;
            document = json!(link);
            format!(
                "the link from {region} is up, with {} instances",
                link.copies
            )
        }
        Action::Import(_) => format!("importing {region}; see 'quorate link list'"),
        Action::Remove { .. } => format!("removed the link with {region}"),
        Action::Drain { percent, pace } => format!(
            "draining {region} by {percent}% over {}",
            duration(pace.over)
        ),
        Action::Restore(pace) => format!("restoring {region} over {}", duration(pace.over)),
        Action::Region { .. } | Action::List => format!("this cluster is the region {region}"),
    };
    Printer::new(connection.output).raw_or_json(text, &document)
}

fn read_optional(path: Option<&Path>, subject: &str) -> Result<Vec<u8>, Failure> {
    let text = path.map(|path| read_text(path, subject, MAX_FILE_BYTES));
    Ok(text.transpose()?.unwrap_or_default().into_bytes())
}

impl ExportArguments {
    fn change(&self, connection: &Connection) -> Result<Change, Failure> {
        let scope = |text: &str| {
            let (namespace, name) = text
                .split_once('/')
                .unwrap_or((&connection.namespace, text));
            service_scope(namespace, name, false)
        };
        let addresses = self.address.iter().flat_map(|text| input::list(text));
        Ok(Change::SetExport(v1::SetExport {
            region: self.region.clone(),
            services: self
                .services
                .iter()
                .flat_map(|text| input::list(text))
                .map(scope)
                .collect(),
            new_token: self.new_token,
            addresses: addresses.map(str::to_owned).collect(),
            ca_pem: read_optional(self.server_ca.as_deref(), "CA")?,
        }))
    }
}

impl ImportArguments {
    fn change(&self) -> Result<Change, Failure> {
        // A token in the place of its file must not appear in an error message.
        let is_token = self.token.contains(token::PREFIX) && !Path::new(&self.token).exists();
        Ok(Change::SetImport(v1::SetImport {
            token: match is_token {
                true => self.token.clone(),
                false => read_text(Path::new(&self.token), "token", 2 * MAX_FILE_BYTES)?,
            },
            keep_ms: self.keep.map_or(0, |keep| {
                u64::try_from(keep.as_millis().max(1)).unwrap_or(u64::MAX)
            }),
            client_identity: read_optional(self.client_identity.as_deref(), "certificate")?,
        }))
    }
}

async fn list(connection: &Connection) -> Result<Links, Failure> {
    // With the longer timeout: the server waits for members that are down.
    let listed = once(connection, Admin::list_links, v1::ListLinksRequest {});
    Ok(listed.await?.into())
}

/// Waits while the link makes progress.
async fn until_up(connection: &Connection, region: &str) -> Result<LinkImport, Failure> {
    const STALL_TIMEOUT: Duration = Duration::from_secs(10);
    let wait = async {
        let (mut copies, mut progressed_at) = (0, Instant::now());
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let mut imports = list(connection).await?.imports.into_iter();
            let gone = || Failure::new(Exit::NotFound, "the link was removed meanwhile");
            let link = imports.find(|one| one.region == region).ok_or_else(gone)?;
            if link.state == LinkState::Up {
                link.error.iter().for_each(warn);
                return Ok(link);
            }
            if std::mem::replace(&mut copies, link.copies) != link.copies {
                progressed_at = Instant::now();
            }
            if progressed_at.elapsed() > STALL_TIMEOUT {
                return Err(Failure::new(
                    Exit::Unavailable,
                    format!(
                        "the link from {region} is not up: {}; the cluster keeps trying, until 'quorate link remove import {region}'",
                        link.error.as_deref().unwrap_or("it is still reading")
                    ),
                ));
            }
        }
    };
    progress::during(|| format!("waiting for the services of {region}"), wait).await
}

fn print(connection: &Connection, links: &Links) -> Ending<()> {
    let printer = Printer::new(connection.output);
    if !links.unreachable.is_empty() {
        let members = printable(&links.unreachable.join(", "), usize::MAX).to_string();
        warn(format!("no state from {members}; check 'quorate status'"));
    }
    if printer.format() == Format::Json {
        return printer.json(&json!(links));
    }
    let Some(region) = &links.region else {
        return printer.raw(b"this cluster has no region; name it with 'quorate link region NAME'");
    };
    let drain = match (links.drained_percent, links.drain_target_percent) {
        (0, 0) => String::new(),
        (now, target) if now == target => format!(", drained by {now}%"),
        (now, target) => format!(", drained by {now}% and moving to {target}%"),
    };
    printer.raw(format!("region {}{drain}", printable(region, usize::MAX)).as_bytes())?;
    printer.section(&IMPORT_FIELDS, &links.imports)?;
    printer.section(&EXPORT_FIELDS, &links.exports)
}

const IMPORT_FIELDS: [Field<LinkImport>; 6] = [
    ("import", |one| json!(one.region)),
    ("state", |one| json!(one.state)),
    ("copies", |one| one.copies.into()),
    ("lag_ms", |one| one.lag_ms.into()),
    ("keep_ms", |one| one.keep_ms.into()),
    ("note", |one| {
        json!(one.error.as_deref().or(one.drained.then_some("drained")))
    }),
];

const EXPORT_FIELDS: [Field<LinkExport>; 3] = [
    ("export", |one| json!(one.region)),
    ("streams", |one| one.streams.into()),
    ("services", |one| one.services.join(", ").into()),
];
