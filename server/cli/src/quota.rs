//! `quorate quota`: the quotas of users and namespaces, and their use.

use clap::{Args, Subcommand, ValueEnum};
use quorate_proto::v1;
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Failure, warn};
use quorate_server_base::printable::printable;
use quorate_server_base::quota_json::{Quota, QuotaUse};
use quorate_server_base::quota_terms::{Resource, Subject, change_limits};
use quorate_server_catalog::quotas::describe;
use quorate_types::input;
use serde_json::{Value, json};

use super::admin::{Signing, once};
use super::output::{Format, Printer};
use super::{Connection, Ending, Group, failure};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate quota
      Show what each user and namespace uses, with or without a quota
  quorate quota set namespace shop --instances 500 --stored-bytes 1GiB --prefixes shop/
      Limit the instances in a namespace, and the keys under a prefix
  quorate quota set namespace shop --users shop-ci --leases 1000 --watches 5000
      Limit its service identities and one more user, all together
  quorate quota set user batch --requests-per-second 200 --why 'floods at night'
      Limit a user's requests at each member
  quorate quota set user batch --requests-per-second none
      Remove one limit, and keep the others
  quorate quota delete user batch

Lowering a quota removes nothing, and no quota limits root.";

#[derive(Debug, Subcommand)]
pub enum Action {
    /// List users and namespaces with their use and their limits (the default)
    #[command(alias = "get")]
    List {
        /// Only users, or only namespaces
        kind: Option<Kind>,
        /// Only this one
        name: Option<String>,
    },
    /// Create a quota, or change the limits that are given; the limit 'none' removes one
    Set(Box<Set>),
    /// Delete a quota
    Delete {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        signing: Signing,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    User,
    Namespace,
}

#[derive(Args, Debug)]
pub struct Target {
    /// Whom the quota limits
    kind: Kind,
    /// Name of the user or the namespace
    name: String,
}

#[derive(Args, Debug)]
pub struct Set {
    #[command(flatten)]
    target: Target,
    /// Instances in the cluster
    #[arg(long, value_name = "COUNT")]
    instances: Option<String>,
    /// Size of the current keys and values, such as 512MiB
    #[arg(long, value_name = "SIZE")]
    stored_bytes: Option<String>,
    /// Leases in the cluster
    #[arg(long, value_name = "COUNT")]
    leases: Option<String>,
    /// Watches of keys in the cluster
    #[arg(long, value_name = "COUNT")]
    watches: Option<String>,
    /// Requests at each member, such as 500 or 6000/min
    #[arg(long, value_name = "RATE")]
    requests_per_second: Option<String>,
    /// Comma-separated users that belong to the namespace, beside its service identities; '' for none
    #[arg(long, value_name = "NAMES")]
    users: Option<String>,
    /// Comma-separated prefixes of the keys that count as stored bytes; '' for all that the users may write
    #[arg(long, value_name = "PREFIXES")]
    prefixes: Option<String>,
    #[command(flatten)]
    signing: Signing,
}

impl Target {
    fn subject(&self) -> Subject {
        let name = input::trim(&self.name).to_owned();
        match self.kind {
            Kind::User => Subject::User(name),
            Kind::Namespace => Subject::Namespace(name),
        }
    }
}

pub(super) async fn run(Group { action, connection }: Group<Action>) -> Ending<()> {
    match action {
        None => list(&connection, None, None).await,
        Some(Action::List { kind, name }) => list(&connection, kind, name).await,
        Some(Action::Set(change)) => set(&connection, *change).await,
        Some(Action::Delete { target, signing }) => {
            let request = v1::DeleteQuotaRequest {
                subject: target.subject().to_wire(),
                signature: Some(signing.into()),
            };
            let deleted = once(&connection, Admin::delete_quota, request).await?;
            report(&connection, &target, deleted, "deleted")
        }
    }
}

async fn set(connection: &Connection, set: Set) -> Result<(), Failure> {
    let names = |text: String| v1::QuotaNames {
        names: input::list(&text).map(str::to_owned).collect(),
    };
    let limits = [
        set.instances,
        set.stored_bytes,
        set.leases,
        set.watches,
        set.requests_per_second,
    ];
    let request = v1::SetQuotaRequest {
        subject: set.target.subject().to_wire(),
        users: set.users.map(names),
        prefixes: set.prefixes.map(names),
        signature: Some(set.signing.into()),
        ..change_limits(limits).map_err(|error| failure(&error))?
    };
    let changed = once(connection, Admin::set_quota, request).await?;
    for warning in changed.warnings {
        warn(printable(&warning, usize::MAX));
    }
    let quota = changed.quota.unwrap_or_default();
    let outcome = describe(&quota);
    report(connection, &set.target, quota, &outcome)
}

fn report(
    connection: &Connection,
    target: &Target,
    quota: v1::Quota,
    outcome: &str,
) -> Result<(), Failure> {
    let subject = target.subject();
    let value =
        json!({"kind": subject.kind(), "name": subject.name(), "quota": Quota::from(quota)});
    Printer::new(connection.output).step(&[&format!("quota of {subject}: {outcome}")], &value)
}

async fn list(
    connection: &Connection,
    kind: Option<Kind>,
    name: Option<String>,
) -> Result<(), Failure> {
    let request = v1::ListQuotasRequest {
        subject: kind
            .zip(name)
            .and_then(|(kind, name)| Target { kind, name }.subject().to_wire()),
        ..Default::default()
    };
    // With the longer timeout: the server waits for members that are down.
    let mut listed = once(connection, Admin::list_quotas, request).await?;
    if !listed.unreachable.is_empty() {
        let members = printable(&listed.unreachable.join(", "), usize::MAX);
        warn(format!(
            "the instances, watches and requests at {members} are missing; check 'quorate status'"
        ));
    }
    let is_user = |entry: &v1::QuotaUse| {
        entry
            .subject
            .as_ref()
            .is_some_and(|one| !one.user.is_empty())
    };
    listed
        .entries
        .retain(|entry| kind.is_none_or(|kind| is_user(entry) == (kind == Kind::User)));
    let printer = Printer::new(connection.output);
    if printer.format() == Format::Json {
        return printer.json(&json!(Vec::from_iter(
            listed.entries.into_iter().map(QuotaUse::from)
        )));
    }
    let columns = [
        "kind",
        "name",
        "instances",
        "stored",
        "leases",
        "watches",
        "requests/s",
        "rejected",
        "users",
        "prefixes",
    ];
    printer.rows(
        &columns,
        listed.entries.into_iter().filter_map(row).collect(),
    )
}

fn row(entry: v1::QuotaUse) -> Option<Vec<Value>> {
    let subject = Subject::of(entry.subject.as_ref()).ok()?;
    let quota = entry.quota.unwrap_or_default();
    let mut row = vec![json!(subject.kind()), json!(subject.name())];
    row.extend(Resource::ALL.map(|resource| {
        let amounts = [entry.used, quota.limits]
            .into_iter()
            .filter_map(|amounts| resource.of(amounts));
        json!(Vec::from_iter(amounts.map(|amount| resource.readable(amount))).join(" of "))
    }));
    let rejections = Resource::ALL
        .into_iter()
        .filter_map(|resource| resource.of(entry.rejections));
    row.extend([
        json!(rejections.sum::<u64>()),
        json!(quota.users),
        json!(quota.prefixes),
    ]);
    Some(row)
}
