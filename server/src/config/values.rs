//! The kinds of values settings have, each read from one string the same way everywhere.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use http::HeaderValue;
use serde::Deserialize;
use tracing_subscriber::EnvFilter;

/// Where to listen: `HOST:PORT`; port 0 lets the system choose.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct ListenAddress(String);

impl ListenAddress {
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for ListenAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wanted = "expected HOST:PORT, such as 127.0.0.1:2379 or [::1]:2379";
        let (host, port) = text.rsplit_once(':').ok_or(wanted)?;
        let bare_v6 = host.contains(':') && !host.starts_with('[');
        if host.is_empty() || host.contains('/') || bare_v6 || port.parse::<u16>().is_err() {
            return Err(wanted.to_owned());
        }
        Ok(Self(text.to_owned()))
    }
}

/// Where a web page is from, as browsers say it: `SCHEME://HOST[:PORT]`; or `*`, for anywhere.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Origin(HeaderValue);

impl Origin {
    pub(crate) fn header(&self) -> HeaderValue {
        self.0.clone()
    }
}

impl FromStr for Origin {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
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

/// A length of time: a whole number and `ms`, `s`, `m` or `h`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Period(pub(crate) Duration);

impl FromStr for Period {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (number, unit) = number_and_unit(text);
        let duration = match (number, unit) {
            (Some(n), "ms") => Some(Duration::from_millis(n)),
            (Some(n), "s") => Some(Duration::from_secs(n)),
            (Some(n), "m") => n.checked_mul(60).map(Duration::from_secs),
            (Some(n), "h") => n.checked_mul(3600).map(Duration::from_secs),
            _ => None,
        };
        duration.map(Self).ok_or_else(|| {
            "expected a whole number followed by ms, s, m or h, such as 15s".to_owned()
        })
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

/// A size: a whole number of bytes, or with `KiB`, `MiB` or `GiB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct ByteSize(pub(crate) usize);

impl FromStr for ByteSize {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (number, unit) = number_and_unit(text);
        let shift = match unit {
            "" => Some(0),
            "KiB" => Some(10),
            "MiB" => Some(20),
            "GiB" => Some(30),
            _ => None,
        };
        number
            .zip(shift)
            .and_then(|(n, shift)| n.checked_mul(1 << shift))
            .and_then(|n| usize::try_from(n).ok())
            .map(Self)
            .ok_or_else(|| {
                "expected a whole number of bytes, optionally followed by KiB, MiB or GiB, such as 1536KiB"
                    .to_owned()
            })
    }
}

/// A limit on a number of things: at least 1. Groups of three digits may be separated by `_` or `,`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "toml::Value")]
pub(crate) struct Count(pub(crate) usize);

impl FromStr for Count {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let groups: Vec<&str> = text.trim().split(['_', ',']).collect();
        let is_grouped = groups[1..].iter().all(|group| group.len() == 3);
        match groups.concat().parse() {
            Ok(0) => Err("the limit must be at least 1; to lift it, set a large number".to_owned()),
            Ok(count) if is_grouped && !groups[0].is_empty() => Ok(Self(count)),
            _ => Err("expected a positive whole number without a unit, such as 1000000".to_owned()),
        }
    }
}

impl TryFrom<toml::Value> for Count {
    type Error = String;

    fn try_from(value: toml::Value) -> Result<Self, String> {
        let text = value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned);
        text.parse()
            .map_err(|expected| format!("invalid value '{text}': {expected}"))
    }
}

/// A share of something: a whole number from 1 to 100 and `%`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Percent(pub(crate) u8);

impl FromStr for Percent {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (number, unit) = number_and_unit(text);
        number
            .filter(|number| unit == "%" && (1..=100).contains(number))
            .and_then(|number| u8::try_from(number).ok())
            .map(Self)
            .ok_or_else(|| "expected a percentage from 1% to 100%, such as 15%".to_owned())
    }
}

fn number_and_unit(text: &str) -> (Option<u64>, &str) {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    (text[..digits].parse().ok(), text[digits..].trim_start())
}

/// How log lines look.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormat {
    /// Human-readable lines
    Text,
    /// One JSON object per line
    Json,
}

/// How much is logged: a level, or `target=level` directives as `tracing` has them.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct LogLevel(String);

impl LogLevel {
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether it says more than one level for everything.
    pub(crate) fn names_targets(&self) -> bool {
        self.0.contains([',', '='])
    }
}

impl FromStr for LogLevel {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let plain = ["error", "warn", "info", "debug", "trace", "off"];
        let known = plain.contains(&text)
            || (text.contains('=') && EnvFilter::builder().parse(text).is_ok());
        known
            .then(|| Self(text.to_owned()))
            .ok_or_else(|| format!("expected one of {}", plain.join(", ")))
    }
}

impl fmt::Display for LogLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

macro_rules! read_from_string {
    ($($kind:ty),*) => {$(
        impl TryFrom<String> for $kind {
            type Error = String;

            fn try_from(text: String) -> Result<Self, String> {
                text.parse()
                    .map_err(|expected| format!("invalid value '{text}': {expected}"))
            }
        }
    )*};
}
read_from_string!(ListenAddress, Origin, Period, ByteSize, Percent, LogLevel);
pub(super) use read_from_string;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_need_a_host_and_a_port() {
        for good in [
            "127.0.0.1:2379",
            "localhost:0",
            "[::1]:2379",
            "0.0.0.0:65535",
        ] {
            assert_eq!(good.parse::<ListenAddress>().unwrap().as_str(), good);
        }
        for bad in [
            "2379",
            ":2379",
            "host:",
            "host:65536",
            "::1:2379",
            "http://host:2379",
            "",
        ] {
            assert!(bad.parse::<ListenAddress>().is_err(), "{bad}");
        }
    }

    #[test]
    fn an_origin_is_a_scheme_and_a_host() {
        let read = |text: &str| text.parse().map(|origin: Origin| origin.header());
        assert_eq!(read("*").unwrap(), "*");
        assert_eq!(
            read("https://UI.example.com:8443").unwrap(),
            "https://ui.example.com:8443"
        );
        for bad in [
            "",
            "ui.example.com",
            "https://",
            "https://ui/",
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
            "1.5s",
            "1d",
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
        for bad in ["KiB", "1KB", "1.5MiB", "99999999999GiB"] {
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
            "1e6",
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
        for bad in ["15", "%", "0%", "101%", "1.5%", "-1%"] {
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
