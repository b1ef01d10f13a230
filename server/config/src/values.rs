//! The kinds of values settings have, each read from one string the same way everywhere.

use std::fmt;
use std::num::NonZeroU64;
use std::str::FromStr;
use std::time::Duration;

use clap::Arg;
use http::HeaderValue;
use quorate_server_base::version::FLOOR;
use quorate_types::input;
use tracing_subscriber::EnvFilter;

/// The spelling of a flag's value that clap accepts: a list without spaces and empty items, and the exact name of a
/// boolean or an enum value. Any other text is returned as it is, for the flag's own parser.
pub fn canonical(flag: &Arg, text: &str) -> String {
    let choices = flag.get_possible_values();
    let item = |text: &str| {
        let boolean = input::boolean(text).ok().map(|value| value.to_string());
        let mut names = choices.iter().map(|choice| choice.get_name());
        let name =
            names.find(|name| input::is_name(text, name) || boolean.as_deref() == Some(name));
        name.unwrap_or(text).to_owned()
    };
    if flag.get_value_delimiter().is_some() && input::list(text).next().is_some() {
        input::list(text).map(item).collect::<Vec<_>>().join(",")
    } else {
        item(text)
    }
}

/// Parses a whole number that must not be 0.
pub(super) fn positive<T: TryFrom<NonZeroU64>>(text: &str) -> Result<T, String> {
    let number = NonZeroU64::new(input::count(text).map_err(cause)?);
    T::try_from(number.ok_or("the value must be at least 1")?)
        .map_err(|_| "the value is too large".to_owned())
}

/// Parses a cluster version that this binary can run at.
pub(super) fn cluster_version(text: &str) -> Result<u32, String> {
    let version = input::count(text).map_err(cause)?;
    if version < FLOOR {
        return Err(format!(
            "this release runs at cluster version {FLOOR} or above; remove the setting"
        ));
    }
    Ok(version)
}

/// The message of a parser's error.
pub(super) fn cause(error: quorate_types::Error) -> String {
    error.to_string()
}

/// Lets `#[arg(optional_bool())]` declare a flag that means `true` if it has no value.
pub(crate) trait OptionalBool {
    fn optional_bool(self) -> Self;
}

impl OptionalBool for Arg {
    fn optional_bool(self) -> Self {
        let flag = self.value_name("BOOL").num_args(0..=1);
        flag.default_missing_value("true")
    }
}

/// The duration of a setting, or `default` if it is not set.
pub(super) fn period_or(setting: Option<Period>, default: Duration) -> Duration {
    setting.map_or(default, |period| period.0)
}

/// Where a web page is from, as browsers say it: `SCHEME://HOST[:PORT]`; or `*`, for anywhere.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin(HeaderValue);

impl Origin {
    pub fn header(&self) -> HeaderValue {
        self.0.clone()
    }
}

impl FromStr for Origin {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = input::trim(text);
        let text = text.strip_suffix('/').unwrap_or(text);
        let host = text.split_once("://").map(|(_, host)| host);
        let valid = text == "*" || host.is_some_and(|host| !host.is_empty() && !host.contains('/'));
        // Browsers say it in lower case.
        let header = HeaderValue::try_from(text.to_lowercase()).ok();
        header
            .filter(|_| valid)
            .map(Self)
            .ok_or_else(|| "expected SCHEME://HOST, such as https://ui.example.com".to_owned())
    }
}

/// A host name of `--host-whitelist`, or `*`. A scheme and a port are ignored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AllowedHost(pub(crate) String);

impl FromStr for AllowedHost {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = input::trim(text);
        if text == "*" || text.parse::<std::net::IpAddr>().is_ok() {
            return Ok(Self(text.to_owned()));
        }
        let uri = text.trim_end_matches('/').parse::<http::Uri>().ok();
        let host = uri.as_ref().and_then(http::Uri::host);
        host.filter(|host| !host.is_empty() && !host.contains('*'))
            .map(|host| Self(host.trim_end_matches('.').to_owned()))
            .ok_or_else(|| {
                "expected a host name without wildcards, such as quorate.example.com".to_owned()
            })
    }
}

/// A length of time: 0, or at least a millisecond. It needs a unit, because etcd counts the same settings in
/// milliseconds and the client commands count in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period(pub Duration);

impl Period {
    /// Parses a period in which a number alone counts in `default_unit`.
    pub fn parse(text: &str, default_unit: Option<Duration>) -> Result<Self, String> {
        let duration = input::duration(text, default_unit).map_err(cause)?;
        if !duration.is_zero() && duration < Duration::from_millis(1) {
            return Err("the duration is shorter than 1ms".to_owned());
        }
        Ok(Self(duration))
    }
}

impl FromStr for Period {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::parse(text, None)
    }
}

/// A size in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ByteSize(pub(crate) usize);

impl FromStr for ByteSize {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let bytes = usize::try_from(input::size(text).map_err(cause)?);
        bytes
            .map(Self)
            .map_err(|_| "the value is too large".to_owned())
    }
}

/// A limit on a number of things: at least 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Count(pub(crate) usize);

impl FromStr for Count {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match input::count(text).map_err(cause)? {
            0 => Err("the limit must be at least 1; to lift it, set a large number".to_owned()),
            count => Ok(Self(count)),
        }
    }
}

/// A whole percentage from 1 to 100.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Percent(pub(crate) u8);

impl FromStr for Percent {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match input::percent(text).map_err(cause)? {
            0 => Err("expected a percentage from 1% to 100%, such as 15%".to_owned()),
            percent => Ok(Self(percent)),
        }
    }
}

/// How log lines look.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// Human-readable lines
    Text,
    /// One JSON object per line
    Json,
}

/// How much is logged: a level, or `target=level` directives as `tracing` has them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLevel(String);

impl LogLevel {
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether it says more than one level for everything.
    pub fn names_targets(&self) -> bool {
        self.0.contains([',', '='])
    }
}

impl FromStr for LogLevel {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let plain = ["error", "warn", "info", "debug", "trace", "off"];
        let text = input::list(text).collect::<Vec<_>>().join(",");
        let level = text.to_ascii_lowercase().replace("warning", "warn");
        if plain.contains(&level.as_str()) {
            return Ok(Self(level));
        }
        (text.contains('=') && EnvFilter::builder().parse(&text).is_ok())
            .then_some(Self(text))
            .ok_or_else(|| {
                format!(
                    "expected one of {}, or a list of TARGET=LEVEL",
                    plain.join(", ")
                )
            })
    }
}

impl fmt::Display for LogLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_is_a_scheme_and_a_host() {
        let read = |text: &str| text.parse().map(|origin: Origin| origin.header());
        assert_eq!(read("*").unwrap(), "*");
        assert_eq!(
            read("https://UI.example.com:8443/").unwrap(),
            "https://ui.example.com:8443"
        );
        for bad in [
            "",
            "ui.example.com",
            "https://",
            "https://ui/page",
            "https://u\ni",
        ] {
            assert!(read(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn periods_need_a_unit() {
        let read = |text: &str| text.parse::<Period>().map(|period| period.0);
        assert_eq!(read("250ms"), Ok(Duration::from_millis(250)));
        assert_eq!(read("15s"), Ok(Duration::from_secs(15)));
        assert_eq!(read("2m"), Ok(Duration::from_secs(120)));
        assert_eq!(read("1h"), Ok(Duration::from_secs(3600)));
        for bad in [
            "15",
            "s",
            "-1s",
            "0.5ms",
            "99999999999999999999s",
            "99999999999999999h",
        ] {
            assert!(read(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn sizes_are_bytes_unless_said() {
        let read = |text: &str| text.parse::<ByteSize>().map(|size| size.0);
        assert_eq!(read("1000"), Ok(1000));
        assert_eq!(read("1536KiB"), Ok(1536 * 1024));
        assert_eq!(read("2 GiB"), Ok(2 << 30));
        for bad in ["KiB", "1K", "99999999999GiB"] {
            assert!(read(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_count_is_positive_and_may_be_grouped() {
        for good in ["1000000", "1_000_000", "1,000,000", " 1000000\r"] {
            assert_eq!(good.parse(), Ok(Count(1_000_000)), "{good}");
        }
        for bad in [
            "",
            "0",
            "-1",
            "1,5",
            ",100",
            "1.000",
            "1M",
            "99999999999999999999",
        ] {
            assert!(bad.parse::<Count>().is_err(), "{bad}");
        }
    }

    #[test]
    fn shares_are_percent() {
        let read = |text: &str| text.parse::<Percent>().map(|share| share.0);
        assert_eq!(read("15%"), Ok(15));
        assert_eq!(read("100%"), Ok(100));
        for bad in ["0.15", "%", "0%", "101%", "1.5%", "-1%"] {
            assert!(read(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_level_is_one_word_or_directives() {
        assert!(!"debug".parse::<LogLevel>().unwrap().names_targets());
        assert!(
            "info,openraft=debug"
                .parse::<LogLevel>()
                .unwrap()
                .names_targets()
        );
        assert!("loud".parse::<LogLevel>().is_err());
        assert!("info,openraft=loud".parse::<LogLevel>().is_err());
    }
}
