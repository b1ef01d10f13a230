//! Turns the values of etcd's flags into settings. `None` selects the default.

use std::num::NonZeroU16;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::ValueEnum;
use quorate_server_base::address;
use quorate_types::input;

use super::go;
use super::options::{LogRotation, LogTarget};
use crate::retention::CompactionMode;
use crate::values::{AllowedHost, ByteSize, Count, LogFormat, LogLevel, Period, cause};
use crate::{InitialMember, ListenAddress, PeerUrl, Role, ServeArguments, auth};

type Value<T> = Result<Option<T>, String>;

pub(super) fn text(text: &str) -> Value<String> {
    Ok((!text.is_empty()).then(|| text.to_owned()))
}

pub(super) fn path(text: &str) -> Value<PathBuf> {
    Ok((!input::trim(text).is_empty()).then(|| text.into()))
}

pub(super) fn switch(text: &str) -> Value<bool> {
    Ok(Some(text == "true"))
}

pub(super) fn parsed<T: FromStr<Err = String>>(text: &str) -> Value<T> {
    text.parse().map(Some)
}

/// Comma-separated items, each once.
pub(super) fn list<T: FromStr<Err: ToString>>(text: &str) -> Value<Vec<T>> {
    let mut items = Vec::new();
    for item in input::list(text) {
        if !items.contains(&item) {
            items.push(item);
        }
    }
    let parse = |item: &str| item.parse().map_err(|error: T::Err| error.to_string());
    let items: Vec<T> = items.into_iter().map(parse).collect::<Result<_, _>>()?;
    Ok((!items.is_empty()).then_some(items))
}

/// One of the names that a setting can have.
pub(super) fn choice<T: ValueEnum>(text: &str) -> Value<T> {
    let text = input::trim(text);
    let value = (!text.is_empty()).then(|| T::from_str(text, true));
    value.transpose().map_err(|_| {
        let names = T::value_variants().iter().filter_map(T::to_possible_value);
        let names: Vec<_> = names.map(|name| name.get_name().to_owned()).collect();
        format!("expected {}", names.join(" or "))
    })
}

pub(super) fn listen_urls(text: &str) -> Value<Vec<ListenAddress>> {
    // To Go, an empty port is 0.
    let urls = input::list(text).map(|url| match url.ends_with(':') && !address::is_unix(url) {
        true => format!("{url}0"),
        false => url.to_owned(),
    });
    let addresses = list::<ListenAddress>(&urls.collect::<Vec<_>>().join(","))?;
    Ok(addresses.map(|all| {
        all.into_iter()
            .map(ListenAddress::with_ipv4_localhost)
            .collect()
    }))
}

/// Tests give etcd port 0 here. The bound address replaces such a URL.
pub(super) fn peer_urls(text: &str) -> Value<Vec<PeerUrl>> {
    let urls: Vec<&str> = input::list(text).filter(|url| !has_port_0(url)).collect();
    list(&urls.join(","))
}

fn has_port_0(url: &str) -> bool {
    url.contains("://") && url.ends_with(":0") && !url.contains("unix")
}

/// etcd reads this flag only on a member's first start.
pub(super) fn initial_cluster(to: &mut ServeArguments, text: &str) -> Result<(), String> {
    // etcd cannot tell its default from the same text, and puts the member's name into both.
    let is_default = text == "default=http://localhost:2380"
        && to.name.as_ref().is_some_and(|name| name != "default");
    if is_default || !text.contains(',') && has_port_0(text) {
        return Ok(());
    }
    let members: Result<Vec<InitialMember>, _> = input::list(text).map(str::parse).collect();
    match members {
        Ok(members) => to.initial_cluster = Some(members),
        Err(cause) => {
            to.etcd.bootstrap_error = Some(format!(
                "invalid value '{text}' for --initial-cluster: {cause}"
            ));
        }
    }
    Ok(())
}

/// etcd takes any text. One that is not a host name matches no request.
pub(super) fn hosts(text: &str) -> Value<Vec<AllowedHost>> {
    let host = |host: &str| {
        host.parse()
            .unwrap_or_else(|_| AllowedHost(host.to_owned()))
    };
    Ok(Some(input::list(text).map(host).collect()))
}

pub(super) fn proxy(text: &str) -> Value<Option<Role>> {
    match text {
        "off" | "" => Ok(None),
        "on" => Ok(Some(Some(Role::Proxy))),
        "readonly" => Ok(Some(Some(Role::ReadOnlyProxy))),
        _ => Err("expected off, on or readonly".to_owned()),
    }
}

pub(super) fn max_learners(text: &str) -> Value<Option<usize>> {
    Ok(Some(Some(input::count(text).map_err(cause)?)))
}

pub(super) fn max_txn_ops(text: &str) -> Value<Count> {
    let count: usize = input::count(text).map_err(cause)?;
    Ok(Some(Count(count.max(1))))
}

pub(super) fn streams(text: &str) -> Value<u32> {
    let streams: u32 = input::count(text).map_err(cause)?;
    Ok((streams > 0).then_some(streams))
}

pub(super) fn years(text: &str) -> Value<NonZeroU16> {
    let years: u64 = input::count(text).map_err(cause)?;
    Ok(NonZeroU16::new(years.min(1000) as u16))
}

/// A negative quota is none.
pub(super) fn quota(text: &str) -> Value<ByteSize> {
    match input::trim(text).parse::<i64>() {
        Ok(0) => Ok(None),
        Ok(..0) => Ok(Some(ByteSize(0))),
        _ => parsed(text),
    }
}

pub(super) fn milliseconds(text: &str) -> Value<Period> {
    Period::parse(text, Some(Duration::from_millis(1))).map(Some)
}

/// Nanoseconds, or a duration with units.
pub(super) fn duration(text: &str) -> Value<Duration> {
    match input::count(text) {
        Ok(nanos) => Ok(Some(Duration::from_nanos(nanos))),
        Err(_) => text.parse().map(|Period(period)| Some(period)),
    }
}

/// The same, where 0 selects the default.
pub(super) fn period(text: &str) -> Value<Period> {
    Ok(duration(text)?.filter(|time| !time.is_zero()).map(Period))
}

pub(super) fn slow_request(text: &str) -> Value<Option<Duration>> {
    Ok(period(text)?.map(|period| Some(period.0)))
}

/// A decimal number counts hours or revisions. In revision mode, etcd takes a duration's nanoseconds for revisions.
pub(super) fn retention(to: &mut ServeArguments, text: &str) -> Result<(), String> {
    let counts_revisions = to.auto_compaction_mode == Some(CompactionMode::Revision);
    to.auto_compaction_retention = match (text.parse::<u64>(), go::duration(text)) {
        _ if text.is_empty() => None,
        (Ok(number), _) => Some(number.to_string()),
        (_, Some(..=0)) => None,
        (_, Some(nanos)) if counts_revisions => Some(nanos.to_string()),
        (_, Some(nanos)) => Some(format!("{}ms", (nanos / 1_000_000).max(1))),
        (_, None) => {
            let why = "etcd would reject the value of --auto-compaction-retention: it expects an integer or a duration such as 1h30m";
            to.etcd.warnings.push(why.to_owned());
            Some(text.to_owned())
        }
    };
    Ok(())
}

/// etcd ignores the options that it does not know.
pub(super) fn auth_token(to: &mut ServeArguments, text: &str) -> Result<(), String> {
    let is_known = |part: &&str| {
        let option = part.split_once('=').map(|(name, _)| name.trim());
        option.is_none_or(|name| ["sign-method", "pub-key", "priv-key", "ttl"].contains(&name))
    };
    let (known, unknown): (Vec<&str>, Vec<&str>) = input::list(text).partition(is_known);
    if !unknown.is_empty() {
        to.etcd.warnings.push("ignoring the options of --auth-token other than sign-method, priv-key, pub-key and ttl".to_owned());
    }
    to.auth_token = parsed(&known.join(","))?;
    Ok(())
}

pub(super) fn token_ttl(text: &str) -> Value<Duration> {
    (text != "0").then(|| auth::token_ttl(text)).transpose()
}

pub(super) fn log_level(text: &str) -> Value<LogLevel> {
    let is = |name: &&str| input::is_name(text, name);
    match text {
        "" => Ok(None),
        _ if ["panic", "fatal", "dpanic"].iter().any(is) => parsed("error"),
        _ => parsed(text),
    }
}

pub(super) fn log_format(text: &str) -> Value<LogFormat> {
    match input::trim(text).to_lowercase().as_str() {
        "json" | "" => Ok(None),
        "console" => Ok(Some(LogFormat::Text)),
        _ => Err("expected json or console".to_owned()),
    }
}

pub(super) fn log_targets(text: &str) -> Value<Vec<LogTarget>> {
    let target = |name: String| match name.as_str() {
        // Under systemd, stderr leads to the journal.
        "default" | "stderr" | "systemd/journal" => LogTarget::Stderr,
        "stdout" => LogTarget::Stdout,
        path => LogTarget::File(path.strip_prefix("file://").unwrap_or(path).into()),
    };
    Ok(list::<String>(text)?.map(|names| names.into_iter().map(target).collect()))
}

pub(super) fn log_rotation(text: &str) -> Value<Option<LogRotation>> {
    Ok(Some((text == "true").then(LogRotation::default)))
}

pub(super) fn log_rotation_config(to: &mut ServeArguments, text: &str) -> Result<(), String> {
    if let Some(rotation) = &mut to.etcd.log_rotation {
        // Go matches the keys in any case.
        *rotation =
            serde_json::from_str(&text.to_lowercase()).map_err(|error| error.to_string())?;
    }
    Ok(())
}
