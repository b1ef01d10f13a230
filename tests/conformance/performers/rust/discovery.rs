//! Registrations and views.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate::{InstanceStatus, InstanceUpdate, Registration};
use quorate_tests::conformance::line::{Answer, Fields};

use crate::arguments::Arguments;
use crate::names::{Holding, Thing, Writer, unknown};
use crate::values::{self, one};
use crate::{Done, NAMES};

fn status(arguments: &mut Arguments) -> Result<Option<InstanceStatus>, Answer> {
    let name = arguments.text("status")?;
    Ok(name.map(|name| name.parse()).transpose()?)
}

pub(crate) async fn register(arguments: &mut Arguments) -> Done {
    let writer = NAMES.writer(arguments)?;
    let name = arguments.needed("as", Arguments::text)?;
    let service = arguments.needed("service", Arguments::text)?;
    let address = arguments.needed("address", Arguments::text)?;
    let mut registration = Registration::new(service, address);
    if let Some(id) = arguments.text("id")? {
        registration = registration.id(id);
    }
    if let Some(weight) = arguments.number("weight")? {
        registration = registration.weight(weight);
    }
    if let Some(zone) = arguments.text("zone")? {
        registration = registration.zone(zone);
    }
    if let Some(version) = arguments.text("version")? {
        registration = registration.version(version);
    }
    for (key, value) in arguments.chosen("metadata.")? {
        registration = registration.metadata(key, value);
    }
    if let Some(status) = status(arguments)? {
        registration = registration.status(status);
    }
    if let Some(ttl) = arguments.millis("ttl_ms")? {
        registration = registration.ttl(ttl);
    }
    arguments.end()?;
    let registered = match writer {
        Writer::Client(client) => client.register(registration).await?,
        Writer::Holding(holding) => match &*holding {
            Holding::Leadership(leadership) => leadership.register(registration).await?,
            _ => return Err(unknown("no leadership")),
        },
    };
    let mut fields = Fields::new();
    fields.set("id", registered.id());
    fields.show("revision", registered.revision());
    NAMES.set(name, Thing::Registration(Arc::new(registered)));
    Ok(fields)
}

pub(crate) fn registration(arguments: &mut Arguments) -> Done {
    let name = arguments.needed("registration", Arguments::text)?;
    arguments.end()?;
    let registered = NAMES.registration(&name)?;
    let mut fields = Fields::new();
    fields.set("id", registered.id());
    fields.set("namespace", registered.service().namespace());
    fields.set("service", registered.service().name());
    fields.show("revision", registered.revision());
    if let Some(reason) = registered.evicted() {
        fields.set("evicted", reason.name());
    }
    Ok(fields)
}

pub(crate) async fn update(arguments: &mut Arguments) -> Done {
    let name = arguments.needed("registration", Arguments::text)?;
    let metadata: BTreeMap<_, _> = arguments.chosen("metadata.")?.into_iter().collect();
    let update = InstanceUpdate {
        status: status(arguments)?,
        weight: arguments.number("weight")?,
        metadata: (!metadata.is_empty()).then_some(metadata),
    };
    arguments.end()?;
    let registered = NAMES.registration(&name)?;
    registered.update(update).await?;
    Ok(one("revision", registered.revision()))
}

pub(crate) async fn deregister(arguments: &mut Arguments) -> Done {
    let name = arguments.needed("registration", Arguments::text)?;
    arguments.end()?;
    let Thing::Registration(registered) = NAMES.take(&name)? else {
        return Err(unknown(&name));
    };
    let registered = Arc::try_unwrap(registered)
        .map_err(|_| Answer::refused("performer:malformed", "it is in use"))?;
    registered.deregister().await?;
    Ok(Fields::new())
}

pub(crate) async fn discover(arguments: &mut Arguments) -> Done {
    let client = NAMES.client(arguments)?;
    let service = arguments.needed("service", Arguments::text)?;
    let timeout = arguments.millis("timeout_ms")?;
    arguments.end()?;
    let view = match timeout {
        None => client.discover(&service).await?,
        Some(timeout) => client.discover_within(&service, timeout).await?,
    };
    Ok(values::view(&view))
}

pub(crate) fn view(arguments: &mut Arguments) -> Done {
    let client = NAMES.client(arguments)?;
    let service = arguments.needed("service", Arguments::text)?;
    arguments.end()?;
    let view = client.service(&service)?.view();
    Ok(view.map_or_else(|| one("none", true), |view| values::view(&view)))
}

pub(crate) async fn list_services(arguments: &mut Arguments) -> Done {
    let client = NAMES.client(arguments)?;
    let namespace = arguments.text("namespace")?;
    arguments.end()?;
    let services = client.list_services(namespace.as_deref()).await?;
    let mut fields = one("services", services.len());
    for (number, summary) in services.into_iter().enumerate() {
        let key = |what: &str| format!("service.{number}.{what}");
        fields.set(key("namespace"), summary.service.namespace());
        fields.set(key("name"), summary.service.name());
        fields.show(key("instances"), summary.instances);
        fields.show(key("up"), summary.up);
        fields.show(key("out_of_service"), summary.out_of_service);
    }
    Ok(fields)
}
