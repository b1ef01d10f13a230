//! `quorate alerts`: lists the alerts that are firing, and tests their delivery.

use std::time::Duration;

use clap::{Args, Subcommand};
use quorate_proto::v1::{ListAlertsRequest, TestAlertRequest};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure};

use super::admin::{once, query};
use super::auth::warn_if_filtered;
use super::output::{Format, Printer};
use super::{Connection, Ending, progress};

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate alerts
      List the alerts that are firing, in all namespaces
  quorate alerts test --endpoints 10.0.0.2:2379
      Have that server send a test alert to each of its receivers; exits with 1 unless all accept it

Rules are in the 'alerts' section of a service's policy. Receivers are set with 'quorate serve --alert-webhook' and \
'--alertmanager'.";

/// The time that a server may spend on one receiver: two requests.
const TEST_TIME: Duration = Duration::from_secs(20);

#[derive(Args, Debug)]
pub struct AlertsArguments {
    #[command(subcommand)]
    action: Option<Action>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the alerts that are firing, in all namespaces (the default)
    List,
    /// Send a test alert to the receivers of the first server that responds
    Test,
}

pub(super) async fn run(AlertsArguments { action, connection }: AlertsArguments) -> Ending {
    match action.unwrap_or(Action::List) {
        Action::List => list(&connection).await?,
        Action::Test => test(&connection).await?,
    }
    Ok(0.into())
}

async fn list(connection: &Connection) -> Result<(), Failure> {
    let listed = query(connection, |server: Admin| {
        server.list_alerts(ListAlertsRequest::default())
    });
    let listed = listed.await?;
    warn_if_filtered(listed.filtered);
    let (printer, alerts) = (Printer::new(connection.output), listed.alerts.iter());
    let alerts = alerts.map(quorate_alert::to_json);
    if printer.format() == Format::Json {
        return printer.json(&alerts.collect());
    }
    let fields = ["name", "namespace", "service", "starts_at_ms", "summary"];
    let rows = alerts.map(|alert| fields.map(|field| alert[field].clone()).into());
    let columns = ["alert", "namespace", "service", "since_at_ms", "summary"];
    printer.rows(&columns, rows.collect())
}

async fn test(connection: &Connection) -> Result<(), Failure> {
    let testing = once(connection, TEST_TIME, |channel: Admin| {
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
