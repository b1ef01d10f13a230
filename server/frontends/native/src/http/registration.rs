//! The body of a registration: an instance as any language writes it, including our own output.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_proto::v1;
use quorate_types::instance::DEFAULT_WEIGHT;
use quorate_types::{Error, ErrorCode, InstanceStatus, input};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use super::fields::{self, Fields};
use super::json::status_schema;

/// `id` and `revision` are accepted so that an instance from a response can be sent back.
const FIELDS: [&str; 10] = [
    "id", "address", "weight", "zone", "version", "metadata", "status", "ttl_ms", "ttl", "revision",
];

/// An instance to register. The server also accepts `null` for an omitted field, numbers as strings, and numbers and
/// booleans in place of strings.
#[derive(ToSchema)]
#[serde(deny_unknown_fields)]
#[expect(
    dead_code,
    reason = "only a schema: `instance` reads more spellings than serde would"
)]
pub(super) struct Registration {
    /// If given, must match the ID in the path.
    id: Option<String>,
    /// Address as `host:port`, with an IPv6 host in brackets. Defaults to the instance ID.
    #[schema(examples("10.0.0.5:8080"))]
    address: Option<String>,
    /// Relative load-balancing weight. 0 means no traffic.
    #[schema(default = 100, maximum = 65535)]
    weight: Option<u32>,
    /// Zone of the instance, such as a rack or availability zone.
    zone: Option<String>,
    /// Version of the application.
    version: Option<String>,
    /// Free-form labels, usable in selectors.
    metadata: Option<BTreeMap<String, String>>,
    #[schema(schema_with = status_schema)]
    status: Option<String>,
    /// Time in milliseconds for which the instance stays registered without a heartbeat, from 1,000 to 3,600,000.
    #[schema(default = 10000)]
    ttl_ms: Option<u32>,
    /// The same as a duration, such as `30s`.
    ttl: Option<String>,
    /// Ignored. Accepted so that an instance from a response can be sent back unchanged.
    revision: Option<u64>,
}

/// The instance that a body describes. Its address is the `id` from the path, unless the body has one.
pub(super) fn instance(id: String, body: &Fields) -> Result<v1::Instance, Error> {
    let mut values = BTreeMap::new();
    for (name, value) in &body.0 {
        let field = FIELDS.into_iter().find(|field| input::is_name(name, field));
        let field = field.ok_or_else(|| {
            let known = FIELDS.join("`, `");
            invalid(format!("unknown field `{name}`, expected one of `{known}`"))
        })?;
        if values.insert(field, &**value).is_some() {
            return Err(invalid(format!("duplicate field `{field}`")));
        }
    }
    let text = |name: &str| {
        values
            .get(name)
            .map(|value| fields::text(name, value))
            .transpose()
    };
    // An empty string is a template variable that was not set.
    let typed = |name: &str| text(name).map(|text| text.filter(|text| !text.is_empty()));
    if let Some(other) = text("id")?.filter(|other| *other != id) {
        return Err(invalid(format!(
            "the instance id is {id:?} in the path but {other:?} in the body"
        )));
    }
    let weight = typed("weight")?.map(|text| input::named("weight", &text, input::count));
    let status = typed("status")?.map(|text| text.parse::<InstanceStatus>());
    let ttl_ms = match (typed("ttl_ms")?, typed("ttl")?) {
        (None, None) => 0,
        (Some(text), None) => milliseconds("ttl_ms", &text, Some(Duration::from_millis(1)))?,
        (None, Some(text)) => {
            // A bare number is ambiguous, except in our own output, which has a revision: the command line prints whole
            // milliseconds, and the Python SDK has seconds as a float.
            let unit = Duration::from_millis(if text.contains('.') { 1000 } else { 1 });
            milliseconds(
                "ttl",
                &text,
                values.contains_key("revision").then_some(unit),
            )?
        }
        (Some(_), Some(_)) => return Err(invalid("set `ttl_ms` or `ttl`, not both".to_owned())),
    };
    let metadata = values.get("metadata").map(|value| metadata(value));
    Ok(v1::Instance {
        address: input::address(text("address")?.as_deref().unwrap_or(&id)).to_owned(),
        id,
        weight: weight.transpose()?.unwrap_or(u32::from(DEFAULT_WEIGHT)),
        zone: text("zone")?.unwrap_or_default(),
        version: text("version")?.unwrap_or_default(),
        metadata: metadata.transpose()?.unwrap_or_default(),
        status: v1::InstanceStatus::from(status.transpose()?.unwrap_or_default()) as i32,
        ttl_ms,
        revision: 0,
    })
}

/// Rounded up, because 0 selects the default TTL.
fn milliseconds(name: &str, text: &str, unit: Option<Duration>) -> Result<u32, Error> {
    input::named(name, text, |text| {
        let millis = input::duration(text, unit)?.as_nanos().div_ceil(1_000_000);
        u32::try_from(millis).map_err(|_| invalid("the maximum is 1h".to_owned()))
    })
}

fn metadata(value: &RawValue) -> Result<BTreeMap<String, String>, Error> {
    let Fields(labels) = serde_json::from_str(value.get()).map_err(|_| {
        invalid(r#"invalid metadata: expected an object, such as {"tier": "gold"}"#.to_owned())
    })?;
    let labels = labels.into_iter().map(|(key, value)| {
        let value = fields::text(&format!("metadata.{key}"), &value)?;
        Ok((key, value))
    });
    labels.collect()
}

fn invalid(message: String) -> Error {
    Error::new(ErrorCode::InvalidArgument, message)
}
