//! `quorate services` and `quorate instances`: list the registered services and their instances.

use std::collections::HashMap;
use std::time::Duration;

use clap::Args;
use futures::StreamExt;
use quorate::{Instance, ServiceEvent, ServiceView};
use quorate_proto::v1::{ListLinksRequest, ListServicesRequest, ListServicesResponse, ServiceKey};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::links::state::Links;
use quorate_types::origin::{DRAINED_METADATA, ORIGIN_METADATA, STALE_METADATA, STANDBY_METADATA};
use quorate_types::worker;
use serde_json::{Value, json};

use super::admin::query;
use super::auth::warn_if_filtered;
use super::command::Signals;
use super::output::Format;
use super::registry_calls::{discover, key, out_of_service};
use super::traffic::ejected;
use super::{Connection, Context, Ending, With, edge_state, http_api};

/// Longer than the server waits for a member that is down.
const LINKS_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Args, Debug)]
pub struct ServicesArguments {
    /// List the services of all namespaces
    #[arg(long)]
    all_namespaces: bool,
}

pub(super) const SERVICES_EXAMPLES: &str = "\
CALLABLE counts the instances that can take calls: up, in service, with a weight, not ejected, in no lane, and reached \
by a route of the policy. PROBLEMS has the same problems as 'quorate doctor' and the console, such as routes without \
instances, or calls that fail. If links copy instances from other regions, the column COPIES counts them; the other columns are \
of this region alone.";

pub(super) async fn services(context: &Context, arguments: ServicesArguments) -> Ending<()> {
    let connection = &context.connection;
    let namespace = if arguments.all_namespaces {
        "*"
    } else {
        &connection.namespace
    };
    // The SDK also tries the backup endpoints, but its list has no capacity.
    let named = arguments.all_namespaces.then_some(namespace);
    let services = context.call(context.client.list_services(named)).await?;
    let scope = [("namespace", namespace), ("limit", "10000")];
    let (listed, found) = tokio::join!(
        Box::pin(list(connection, namespace)),
        Box::pin(http_api::problems(connection, &scope))
    );
    http_api::warn_of_unchecked(&found);
    let mut problems = HashMap::<_, Vec<_>>::new();
    for listed in found.problems {
        let (namespace, name) = (listed.namespace.unwrap_or_default(), listed.name);
        problems
            .entry(ServiceKey { namespace, name })
            .or_default()
            .push(listed.problem.text);
    }
    let listed = listed.unwrap_or_default();
    warn_if_filtered(listed.filtered);
    let summaries = listed.services.iter();
    let summaries: HashMap<_, _> = summaries.map(|one| (&one.service, one)).collect();
    let has_copies = listed.services.iter().any(|one| one.copies > 0);
    let rows = services.iter().map(|one| {
        let key = ServiceKey::from(&one.service);
        let summary = summaries.get(&Some(key.clone())).copied();
        let copies = summary.map_or(0, |one| one.copies);
        let problems = problems.remove(&key);
        let mut row: Vec<Value> = vec![
            key.namespace.into(),
            key.name.into(),
            one.instances.into(),
            one.up.into(),
            one.subscribers.into(),
            one.out_of_service.into(),
            summary
                .and_then(|one| Some(one.capacity.as_ref()?.callable))
                .into(),
        ];
        row.extend(has_copies.then(|| copies.into()));
        row.push(problems.map(|texts| texts.join("; ")).into());
        row
    });
    let mut columns = vec![
        "namespace",
        "service",
        "instances",
        "up",
        "subscribers",
        "out_of_service",
        "callable",
    ];
    columns.extend(has_copies.then_some("copies"));
    columns.push("problems");
    context.printer.rows(&columns, rows.collect())
}

/// All pages of the services of a namespace, or of `*`, as one.
pub(super) async fn list(
    connection: &Connection,
    namespace: &str,
) -> Result<ListServicesResponse, Failure> {
    let mut all = ListServicesResponse::default();
    loop {
        let request = ListServicesRequest {
            namespace: namespace.to_owned(),
            after: all.services.last().and_then(|last| last.service.clone()),
            ..Default::default()
        };
        let page = query(connection, Admin::list_services, request).await?;
        let is_last = !page.more || page.services.is_empty();
        all.services.extend(page.services);
        all.filtered |= page.filtered;
        if is_last {
            return Ok(all);
        }
    }
}

/// The cluster's links, for output that is valid without them. `None` if it has no region, or no server responds in time.
pub(super) async fn links(connection: &Connection) -> Option<Links> {
    let listing = query(connection, Admin::list_links, ListLinksRequest {});
    let listed = tokio::time::timeout(LINKS_TIMEOUT, Box::pin(listing)).await;
    let listed = listed.ok()?.ok()?;
    listed.region.is_some().then(|| listed.into())
}

pub(super) const INSTANCES_EXAMPLES: &str = "\
Examples:
  quorate instances web
      List the instances as consumers see them, after overrides
  quorate instances web --select zone=eu-1,metadata.tier=gold --watch
      Follow those that a consumer with this selector sees

While an instance is ejected for all callers, the list has the column 'ejected'; 'quorate why' shows the evidence.

With instances of other regions, it has the columns 'region' and 'note'. A standby instance takes calls only if the \
others cannot; in JSON, its status is 'starting'. While regions share the calls, the weights are scaled to their shares.";

#[derive(Args, Debug)]
pub struct InstancesArguments {
    /// Service name
    service: String,
    /// Print the current instances, then each change, until interrupted
    #[arg(long, short)]
    watch: bool,
    /// Only instances that meet all of these comma-separated conditions: zone=Z, version=V, metadata.KEY=VALUE,
    /// subset=K, consumer=NAME; can be repeated
    #[arg(long, value_name = "SELECTOR")]
    select: Vec<String>,
}

pub(super) async fn instances(with: With<InstancesArguments>) -> Ending<()> {
    let connection = with.connection.clone();
    let service = with.arguments.service.clone();
    let selector = with.arguments.select.join(",");
    with.run_configured(
        |client| client.selector(&service, &selector),
        async |context, arguments| {
            if arguments.watch {
                return watch(context, &service).await;
            }
            let view = context.call(context.client.discover(&service)).await?;
            if !view.freshness.complete {
 let cut_off = Box::pin(edge_state::cut_off(&connection)).await;
 if let Some(why) = cut_off.as_ref().filter(|_| view.instances.is_empty()) {
   let message = format!("{why}, and knows no instance of {service:?} (unavailable); query another server with --endpoints");
   return Err(Failure::new(Exit::Unavailable, message));
 }
 warn(staleness(cut_off.as_deref()));
}
            let format = context.printer.format();
            let mut rows: Vec<_> = view.instances.iter().map(|one| row(one, format)).collect();
            if rows.is_empty() {
                return Err(no_instances(&connection, &service, &selector).await);
            }
            let (mut columns, ejected) = (COLUMNS.to_vec(), ejected(&connection, &service).await);
            if view.instances.iter().any(|one| one.region().is_some()) {
                columns.extend(["region", "note"]);
                for (row, instance) in rows.iter_mut().zip(view.instances.iter()) {
                    row.extend([Value::from(instance.region()), note(instance).into()]);
                }
            }
            if !ejected.is_empty() {
                columns.push("ejected");
                for (row, instance) in rows.iter_mut().zip(view.instances.iter()) {
                    row.push(ejected.contains(&worker::endpoint_id(&instance.id).into_owned()).into());
                }
            }
            context.printer.rows(&columns, rows)
        },
    )
    .await
}

/// The warning for a view that no replica has confirmed.
fn staleness(why: Option<&str>) -> String {
    let why = why.unwrap_or("the server has just started, or reaches no replica");
    format!(
        "this list may be stale or incomplete: {why}; retry, or query another server with --endpoints"
    )
}

/// The failure for an empty list, with what the selector and the overrides have left out.
async fn no_instances(connection: &Connection, service: &str, selector: &str) -> Failure {
    let mut message = format!("service {service:?} has no instances");
    if !selector.is_empty() {
        message += &format!(" that match {selector:?}");
    }
    let snapshot = discover(connection, key(connection, service)).await;
    let hidden = snapshot.map_or(0, |snapshot| out_of_service(&snapshot).count());
    if hidden > 0 {
        message += &format!("; {hidden} out of service, see 'quorate override'");
    }
    Failure::new(Exit::NotFound, message)
}

const COLUMNS: [&str; 8] = [
    "id", "address", "weight", "status", "zone", "version", "metadata", "revision",
];

/// Servers list a standby instance as `starting`, for the sake of programs that know no standby.
fn status(instance: &Instance, format: Format) -> &'static str {
    match format {
        Format::Table if instance.metadata.contains_key(STANDBY_METADATA) => "standby",
        _ => instance.status.name(),
    }
}

/// A note for an instance whose metadata marks it as stale, or its region as drained.
fn note(instance: &Instance) -> Option<String> {
    let has = |key: &str| instance.metadata.contains_key(key);
    let is_drained =
        has(DRAINED_METADATA) || (has(STANDBY_METADATA) && instance.region().is_none());
    let notes = [
        (has(STALE_METADATA), "stale"),
        (is_drained, "region drained"),
    ];
    let notes = Vec::from_iter(
        notes
            .into_iter()
            .filter_map(|(holds, text)| holds.then_some(text)),
    );
    (!notes.is_empty()).then(|| notes.join(", "))
}

fn row(instance: &Instance, format: Format) -> Vec<Value> {
    let mut metadata = instance.metadata.clone();
    // Other columns show the marks.
    if format == Format::Table {
        metadata.remove(STANDBY_METADATA);
        if instance.region().is_some() {
            metadata.retain(|key, _| {
                ![ORIGIN_METADATA, STALE_METADATA, DRAINED_METADATA].contains(&key.as_str())
            });
        }
    }
    let text = |text: &str| {
        if text.is_empty() {
            Value::Null
        } else {
            text.into()
        }
    };
    vec![
        instance.id.as_str().into(),
        instance.address.as_str().into(),
        instance.weight.into(),
        status(instance, format).into(),
        text(&instance.zone),
        text(&instance.version),
        json!(metadata),
        instance.revision.into(),
    ]
}

async fn watch(context: &Context, service: &str) -> Ending<()> {
    let mut signals = Signals::catch()?;
    let mut events = context
        .client
        .watch_service(service)
        .map_err(|error| super::failure(&error))?;
    while let Some(Some(event)) = signals.interrupt(events.next()).await {
        show(context, &event)?;
    }
    Ok(())
}

fn show(context: &Context, event: &ServiceEvent) -> Result<(), Failure> {
    match event {
        ServiceEvent::Snapshot { view } => show_all(context, "present", view),
        ServiceEvent::Resync { view } => show_all(context, "resync", view),
        ServiceEvent::State { freshness } => context.printer.step(
            &["STATE", freshness.state.name()],
            &json!({ "event": "state", "state": freshness.state.name() }),
        ),
        ServiceEvent::Changed {
            added,
            updated,
            removed,
            ..
        } => {
            for instance in added {
                show_one(context, "added", instance, None)?;
            }
            for instance in updated {
                show_one(context, "updated", instance, None)?;
            }
            for gone in removed {
                let reason = gone.reason.map(|reason| reason.name());
                show_one(context, "removed", &gone.instance, reason)?;
            }
            Ok(())
        }
        ServiceEvent::Denied { error } => Err(super::failure(error)),
        // A kind of event that this version does not know how to show.
        _ => Ok(()),
    }
}

fn show_all(context: &Context, what: &str, view: &ServiceView) -> Result<(), Failure> {
    for instance in view.instances.iter() {
        show_one(context, what, instance, None)?;
    }
    Ok(())
}

fn show_one(
    context: &Context,
    what: &str,
    instance: &Instance,
    reason: Option<&str>,
) -> Result<(), Failure> {
    let (event, weight) = (what.to_uppercase(), format!("weight {}", instance.weight));
    let mut fields: Vec<&str> = vec![
        &event,
        &instance.id,
        &instance.address,
        &weight,
        status(instance, Format::Table),
    ];
    let mut value = json!({ "event": what, "instance": instance });
    if let Some(reason) = reason {
        fields.push(reason);
        value["reason"] = reason.into();
    }
    context.printer.step(&fields, &value)
}
