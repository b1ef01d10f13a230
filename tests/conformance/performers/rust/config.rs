//! Live configuration.

use futures::StreamExt;
use quorate::config::{ConfigSnapshot, ConfigValue};
use quorate_tests::conformance::line::Fields;

use crate::arguments::Arguments;
use crate::names::Thing;
use crate::values::one;
use crate::{Done, NAMES, watches};

pub(crate) async fn config(arguments: &mut Arguments) -> Done {
    let client = NAMES.client(arguments)?;
    let name = arguments.needed("as", Arguments::text)?;
    let mut request = client.config(arguments.needed("prefix", Arguments::text)?);
    if arguments.flag("document")? {
        request = request.document();
    }
    if arguments.flag("json")? {
        request = request.json();
    }
    if let Some(key) = arguments.text("reject_key")? {
        request = request.validator(move |snapshot| match snapshot.get(&key) {
            Some(_) => Err("forbidden key".into()),
            None => Ok(()),
        });
    }
    if let Some(timeout) = arguments.millis("timeout_ms")? {
        request = request.timeout(timeout);
    }
    arguments.end()?;
    let config = request.open().await?;
    NAMES.set(name, Thing::Config(config));
    Ok(Fields::new())
}

pub(crate) fn config_get(arguments: &mut Arguments) -> Done {
    let config = NAMES.config(arguments)?;
    let key = arguments.needed("key", Arguments::text)?;
    arguments.end()?;
    let Some(value) = config.get(&key) else {
        return Ok(one("none", true));
    };
    let mut fields = Fields::new();
    fields.set("value", decoded(&value));
    Ok(fields)
}

pub(crate) fn config_snapshot(arguments: &mut Arguments) -> Done {
    let config = NAMES.config(arguments)?;
    arguments.end()?;
    Ok(snapshot(&config.snapshot()))
}

pub(crate) fn config_status(arguments: &mut Arguments) -> Done {
    let config = NAMES.config(arguments)?;
    arguments.end()?;
    let freshness = config.freshness();
    let mut fields = one("state", freshness.state.name());
    fields.show("age_ms", freshness.age.as_millis());
    if let Some(rejection) = config.rejection() {
        fields.show("rejection.revision", rejection.revision);
        fields.show("rejection.message", rejection.message);
        if let Some(key) = rejection.key {
            fields.show("rejection.key", key);
        }
    }
    Ok(fields)
}

pub(crate) fn watch_config(arguments: &mut Arguments) -> Done {
    let config = NAMES.config(arguments)?;
    let name = arguments.needed("as", Arguments::text)?;
    arguments.end()?;
    let items = config.changes().map(|changed| Ok(snapshot(&changed)));
    watches::named(name, items.boxed());
    Ok(Fields::new())
}

pub(crate) fn close_config(arguments: &mut Arguments) -> Done {
    let config = NAMES.config(arguments)?;
    arguments.end()?;
    config.close();
    Ok(Fields::new())
}

fn snapshot(snapshot: &ConfigSnapshot) -> Fields {
    let mut fields = one("revision", snapshot.revision());
    fields.show("values", snapshot.len());
    for value in snapshot.iter() {
        fields.set(format!("value.{}", value.key()), decoded(value));
    }
    fields
}

fn decoded(value: &ConfigValue) -> Vec<u8> {
    match value.json() {
        Some(json) => json.to_string().into_bytes(),
        None => value.bytes().to_vec(),
    }
}
