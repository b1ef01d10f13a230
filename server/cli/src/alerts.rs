//! `quorate alerts`: lists and silences alerts, shows their history, and tests their delivery.

use std::time::Duration;

use clap::{Args, Subcommand};
use quorate_alert::SilenceDocument;
use quorate_policy::Scope;
use quorate_proto::v1::{
    Alert, AlertTarget, ClearSilenceRequest, ListAlertHistoryRequest, ListAlertsRequest,
    ListSilencesRequest, SetSilenceRequest, Silence, TestAlertRequest,
};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_types::input;
use serde_json::{Value, json};

use super::admin::{Signing, once, once_with, query};
use super::auth::warn_if_filtered;
use super::output::{Format, Printer};
use super::{Connection, Ending, Group, failure, progress};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate alerts
      List the alerts that are firing, in all namespaces
  quorate alerts silence shop/orders --for 2h --why 'moving its database'
      Notify no receiver of this service's alerts for two hours
  quorate alerts silence 'shop/*' --alert RolloutPaused --for 1d
      The same for one kind of alert, in a whole namespace
  quorate alerts history shop/orders
      Show when its alerts fired and resolved
  quorate alerts test --endpoints 10.0.0.2:2379
      Have that server send a test alert to each of its receivers; exits with 1 unless all accept it

Rules are in the 'alerts' section of a service's policy. Receivers are set with 'quorate serve --alert-webhook' and \
'--alertmanager'.";

/// The time that a server may spend on one receiver: two requests.
const TEST_TIME: Duration = Duration::from_secs(20);
const EVERYTHING: &str = "*/*";

#[derive(Debug, Subcommand)]
pub enum Action {
    /// List the alerts that are firing, in all namespaces (the default)
    List,
    /// List the alerts that are firing or have resolved, the latest change first
    History {
        /// NAME in --namespace, NAMESPACE/NAME, or 'NAMESPACE/*' [default: all alerts, or those of --namespace if it is not the default]
        service: Option<String>,
        /// Only the alerts with this name
        #[arg(long, value_name = "NAME")]
        alert: Option<String>,
        /// At most this many; 0 means all
        #[arg(long, value_name = "COUNT", default_value = "100", value_parser = input::count::<u32>)]
        limit: u32,
    },
    /// Stop notifying receivers that alerts fire, for a while. Replaces a silence with the same service and --alert
    Silence {
        #[command(flatten)]
        change: Change,
        /// How long, such as 30m or 2h; at most 30d
        #[arg(long = "for", visible_alias = "duration", value_name = "DURATION", value_parser = with_unit)]
        duration: Duration,
    },
    /// End the silence with exactly this service and --alert
    Unsilence(Change),
    /// List the silences in force, in all namespaces
    Silences,
    /// Send a test alert to the receivers of the first server that responds
    Test,
}

#[derive(Args, Debug)]
pub struct Change {
    /// NAME in --namespace, NAMESPACE/NAME, 'NAMESPACE/*', or '*/*' for all services and the cluster
    service: String,
    /// Only the alerts with this name, such as ServiceHighLatency [default: all]
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    alert: Option<String>,
    #[command(flatten)]
    signing: Signing,
}

/// A number alone could mean seconds, minutes or hours.
fn with_unit(text: &str) -> Result<Duration, quorate_types::Error> {
    input::duration(text, None)
}

pub(super) async fn run(Group { action, connection }: Group<Action>) -> Ending<()> {
    let connection = &connection;
    match action.unwrap_or(Action::List) {
        Action::List => {
            let listed =
                query(connection, Admin::list_alerts, ListAlertsRequest::default()).await?;
            warn_if_filtered(listed.filtered);
            print_alerts(
                connection,
                &listed.alerts,
                &[("since_at_ms", "/starts_at_ms")],
            )?;
        }
        Action::History {
            service,
            alert,
            limit,
        } => {
            let all = format!("{}/*", connection.listed_namespace());
            let target = target(connection, &service.unwrap_or(all), alert)?;
            let request = ListAlertHistoryRequest {
                target: Some(target),
                limit,
                offset: 0,
            };
            let listed = query(connection, Admin::list_alert_history, request).await?;
            warn_if_filtered(listed.filtered);
            if listed.matching as usize > listed.alerts.len() {
                warn(format!(
                    "these are the latest of {} alerts; --limit 0 lists all",
                    listed.matching
                ));
            }
            let times = [
                ("fired_at_ms", "/starts_at_ms"),
                ("resolved_at_ms", "/ends_at_ms"),
            ];
            print_alerts(connection, &listed.alerts, &times)?;
        }
        Action::Silence { change, duration } => {
            let target = target(connection, &change.service, change.alert)?;
            let request = SetSilenceRequest {
                target: Some(target.clone()),
                duration_ms: duration.as_millis().try_into().unwrap_or(u64::MAX),
                signature: Some(change.signing.into()),
            };
            let silence = once(connection, Admin::set_silence, request).await?;
            print_silences(connection, vec![silence])?;
            if Box::pin(is_unknown(connection, &target)).await == Ok(true) {
                warn(
                    "no known service or firing alert matches this silence; check its name and namespace",
                );
            }
        }
        Action::Unsilence(change) => {
            let request = ClearSilenceRequest {
                target: Some(target(connection, &change.service, change.alert)?),
                signature: Some(change.signing.into()),
            };
            let ended = once(connection, Admin::clear_silence, request).await?;
            let text = quorate_alert::silence::describe(&ended.target.clone().unwrap_or_default());
            let document = json!(SilenceDocument::from(ended));
            Printer::new(connection.output)
                .step(&[&format!("ended the silence of {text}")], &document)?;
        }
        Action::Silences => {
            let request = ListSilencesRequest::default();
            let listed = query(connection, Admin::list_silences, request).await?;
            warn_if_filtered(listed.filtered);
            print_silences(connection, listed.silences)?;
        }
        Action::Test => test(connection).await?,
    }
    Ok(())
}

fn target(
    connection: &Connection,
    text: &str,
    alert: Option<String>,
) -> Result<AlertTarget, Failure> {
    let (namespace, service) = match (text, &*connection.namespace) {
        (EVERYTHING, _) | ("*", "*") => ("*".to_owned(), String::new()),
        (text, namespace) => {
            match Scope::parse(text, namespace).map_err(|error| failure(&error))? {
                Scope::Service(key) => (key.namespace().to_owned(), key.name().to_owned()),
                Scope::Namespace(namespace) => (namespace, String::new()),
            }
        }
    };
    let alert = alert.unwrap_or_default();
    Ok(AlertTarget {
        namespace,
        service,
        alert,
    })
}

/// Whether a target matches neither a service nor a firing alert, as after a typing error.
async fn is_unknown(connection: &Connection, target: &AlertTarget) -> Result<bool, Failure> {
    if target.namespace == "*" {
        return Ok(false);
    }
    let services = super::services::list(connection, &target.namespace)
        .await?
        .services;
    let listed = query(connection, Admin::list_alerts, ListAlertsRequest::default());
    let alerts = listed.await?.alerts;
    let names = services.into_iter().map(|one| one.service);
    let mut names = names
        .chain(alerts.into_iter().map(|one| one.service))
        .flatten();
    Ok(!names.any(|key| {
        key.namespace == target.namespace && ["", &key.name].contains(&&*target.service)
    }))
}

/// A column's name, and the JSON pointer to its value.
type Column = (&'static str, &'static str);

fn print_alerts(
    connection: &Connection,
    alerts: &[Alert],
    times: &[Column],
) -> Result<(), Failure> {
    let mut columns = vec![
        ("alert", "/name"),
        ("namespace", "/namespace"),
        ("service", "/service"),
    ];
    columns.extend(times);
    if alerts.iter().any(|alert| alert.silence.is_some()) {
        columns.push(("silenced_until_at_ms", "/silence/ends_at_ms"));
    }
    columns.push(("summary", "/summary"));
    print(
        connection,
        alerts.iter().map(quorate_alert::to_json),
        &columns,
    )
}

fn print_silences(connection: &Connection, silences: Vec<Silence>) -> Result<(), Failure> {
    let columns = [
        ("namespace", "/namespace"),
        ("service", "/service"),
        ("alert", "/alert"),
        ("until_at_ms", "/ends_at_ms"),
        ("user", "/user"),
        ("by", "/by"),
        ("why", "/why"),
    ];
    let documents = silences
        .into_iter()
        .map(|one| json!(SilenceDocument::from(one)));
    print(connection, documents, &columns)
}

/// The documents of the HTTP API as they are, or a table of some of their fields.
fn print(
    connection: &Connection,
    documents: impl Iterator<Item = Value>,
    columns: &[Column],
) -> Result<(), Failure> {
    let printer = Printer::new(connection.output);
    if printer.format() == Format::Json {
        return printer.json(&documents.collect());
    }
    let (names, pointers): (Vec<_>, Vec<_>) = columns.iter().copied().unzip();
    let row = |document: Value| {
        let cell = |pointer: &&str| document.pointer(pointer).cloned().unwrap_or_default();
        pointers.iter().map(cell).collect()
    };
    printer.rows(&names, documents.map(row).collect())
}

async fn test(connection: &Connection) -> Result<(), Failure> {
    let testing = once_with(connection, TEST_TIME, |channel: Admin| {
        channel.test_alert(TestAlertRequest {})
    });
    let results = progress::during(|| "waiting for the receivers".to_owned(), testing)
        .await?
        .receivers;
    let failed = results.iter().filter(|one| !one.error.is_empty()).count();
    let rows = results.into_iter().map(|one| {
        let error = Some(one.error).filter(|error| !error.is_empty());
        vec![
            one.kind.into(),
            one.origin.into(),
            error.is_none().into(),
            error.into(),
        ]
    });
    Printer::new(connection.output)
        .rows(&["kind", "origin", "accepted", "error"], rows.collect())?;
    if failed > 0 {
        let why = format!(
            "receivers that did not accept the test alert: {failed}; check their URLs and their logs"
        );
        return Err(Failure::new(Exit::Failed, why));
    }
    Ok(())
}
