//! Picks and their reports.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate::{ErrorCode, Outcome, Pick, PickOptions};
use quorate_tests::conformance::line::{Answer, Fields};

use crate::arguments::Arguments;
use crate::names::{Thing, unknown};
use crate::policies::Request;
use crate::values::one;
use crate::{Done, NAMES};

/// The pick's facts that have a name.
fn names(pick: &Pick) -> impl Iterator<Item = (&'static str, &str)> {
    let names = [
        ("why", Some(pick.why().name())),
        ("route", pick.route()),
        ("subset", pick.subset()),
        ("lane", pick.lane()),
        ("fallback", pick.fallback().map(|fallback| fallback.name())),
    ];
    names
        .into_iter()
        .filter_map(|(key, name)| Some((key, name?)))
}

pub(crate) fn pick(arguments: &mut Arguments) -> Done {
    let client = NAMES.client(arguments)?;
    let service = arguments.needed("service", Arguments::text)?;
    let name = arguments.text("as")?;
    let sticky = arguments.bytes("sticky")?;
    let excluding = arguments.texts("excluding")?.unwrap_or_default();
    let request = Request::outgoing(arguments)?;
    arguments.end()?;
    let excluding: Vec<&str> = excluding.iter().map(String::as_str).collect();
    let options = sticky.map_or_else(PickOptions::default, PickOptions::sticky);
    let pick = client.pick_call(&service, &options.excluding(&excluding), &request.call())?;
    let mut fields = Fields::new();
    fields.set("address", pick.address());
    fields.set("id", pick.id());
    fields.set("state", pick.state().name());
    for (key, name) in names(&pick) {
        fields.set(key, name);
    }
    for (key, time) in [
        ("timeout_ms", pick.timeout()),
        ("try_timeout_ms", pick.try_timeout()),
    ] {
        if let Some(time) = time {
            fields.show(key, time.as_millis());
        }
    }
    if let Some(attempts) = pick.attempts() {
        fields.show("attempts", attempts);
    }
    if let Some(outcomes) = pick.retry_on() {
        let mut outcomes: Vec<_> = outcomes.names().collect();
        outcomes.sort_unstable();
        fields.set_list("retry_on", outcomes);
    }
    if let Some(name) = name {
        NAMES.set(name, Thing::Pick(pick));
    }
    Ok(fields)
}

fn outcome(name: &str, retry_after: Option<Duration>) -> Result<Outcome, Answer> {
    Outcome::from_name(name, retry_after)
        .ok_or_else(|| Answer::refused("performer:malformed", name))
}

pub(crate) fn report(arguments: &mut Arguments) -> Done {
    let name = arguments.needed("pick", Arguments::text)?;
    let said = arguments.needed("outcome", Arguments::text)?;
    let latency = arguments.millis("latency_ms")?;
    let retry_after = arguments.millis("retry_after_ms")?;
    arguments.end()?;
    let Thing::Pick(pick) = NAMES.take(&name)? else {
        return Err(unknown(&name));
    };
    pick.report(outcome(&said, retry_after)?, latency);
    Ok(Fields::new())
}

pub(crate) fn may_retry(arguments: &mut Arguments) -> Done {
    if let Some(name) = arguments.text("pick")? {
        arguments.end()?;
        let value = NAMES.find(&name, |thing| match thing {
            Thing::Pick(pick) => Some(pick.may_retry()),
            _ => None,
        });
        return Ok(one("value", value?));
    }
    let client = NAMES.client(arguments)?;
    let service = arguments.needed("service", Arguments::text)?;
    arguments.end()?;
    Ok(one("value", client.may_retry(&service)))
}

pub(crate) fn pick_many(arguments: &mut Arguments) -> Done {
    let client = NAMES.client(arguments)?;
    let service = arguments.needed("service", Arguments::text)?;
    let count: u64 = arguments.needed("count", Arguments::number)?;
    let prefix = arguments.bytes("sticky_prefix")?;
    let excluding = arguments.texts("excluding")?.unwrap_or_default();
    let mut request = Request::outgoing(arguments)?;
    let label_prefixes = arguments.chosen("label_prefix.")?;
    let mut outcomes = BTreeMap::new();
    for (address, name) in arguments.chosen("outcome.")? {
        let reported = (name != "refused").then(|| outcome(&name, None));
        outcomes.insert(address, reported.transpose()?);
    }
    let mut latencies = BTreeMap::new();
    for (address, millis) in arguments.chosen("latency_ms.")? {
        let millis = millis.parse();
        let millis = millis.map_err(|_| Answer::refused("performer:malformed", "latency_ms"))?;
        latencies.insert(address, Duration::from_millis(millis));
    }
    arguments.end()?;
    let excluding: Vec<&str> = excluding.iter().map(String::as_str).collect();
    let mut counts = BTreeMap::new();
    let mut failed = 0u64;
    for number in 0..count {
        let options = match &prefix {
            None => PickOptions::default(),
            Some(prefix) => {
                let mut key = prefix.clone();
                key.extend_from_slice(number.to_string().as_bytes());
                PickOptions::sticky(key)
            }
        };
        request.number(&label_prefixes, number);
        let pick = match client.pick_call(&service, &options.excluding(&excluding), &request.call())
        {
            Ok(pick) => pick,
            Err(error) if error.code() == ErrorCode::NoEndpoints => {
                failed += 1;
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        let address = pick.address().to_owned();
        for (key, name) in names(&pick).chain([("count", pick.address())]) {
            *counts.entry(format!("{key}.{name}")).or_insert(0u64) += 1;
        }
        let latency = latencies.get(&address).copied();
        match outcomes.get(&address).copied().unwrap_or(Some(Outcome::Ok)) {
            Some(outcome) => {
                pick.report(outcome, Some(latency.unwrap_or(Duration::from_millis(1))))
            }
            None => pick.report_refused(),
        }
    }
    let mut fields = one("failed", failed);
    for (key, count) in counts {
        fields.show(key, count);
    }
    Ok(fields)
}
