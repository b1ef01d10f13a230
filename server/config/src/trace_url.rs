//! `--trace-url`: the template of links to the team's trace store.

use std::str::FromStr;

use quorate_traffic::view::TRACE_ID;
use quorate_types::input;
use url::Url;

const MAX_BYTES: usize = 2_048;

/// An HTTP or HTTPS URL with the placeholder, or empty for none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceUrl(pub(super) String);

impl FromStr for TraceUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // A browser encodes the braces when the template is pasted into its address bar.
        let text = input::trim(text).replace("%7Btrace_id%7D", TRACE_ID);
        let url = Url::parse(&text.replace(TRACE_ID, "0")).ok();
        let is_plain = text.contains("://") && !text.contains(char::is_control);
        let why = match url.filter(|url| is_plain && matches!(url.scheme(), "http" | "https")) {
            _ if text.is_empty() => return Ok(Self(text)),
            None => "expected an http:// or https:// URL",
            Some(url) if !url.username().is_empty() || url.password().is_some() => {
                "every user sees this URL, so it must not have a user name or password"
            }
            _ if !text.contains(TRACE_ID) => "the URL needs {trace_id} where the id goes",
            _ if text.len() > MAX_BYTES => "the URL must be at most 2048 bytes long",
            _ => return Ok(Self(text)),
        };
        Err(format!(
            "{why}, such as https://jaeger.example.com/trace/{TRACE_ID}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_web_url_with_the_placeholder_is_a_template() {
        let grafana = r#"https://g/explore?left={"queries":[{"query":"{trace_id}"}]}"#;
        for (given, kept) in [
            (grafana, grafana),
            (" http://j/%7Btrace_id%7D ", "http://j/{trace_id}"),
            ("", ""),
        ] {
            assert_eq!(given.parse(), Ok(TraceUrl(kept.to_owned())));
        }
        for bad in [
            "javascript://x/{trace_id}",
            "j/{trace_id}",
            "http:j/{trace_id}",
            "http://j/",
            "http://u:p@j/{trace_id}",
            "http://j/\n{trace_id}",
        ] {
            assert!(bad.parse::<TraceUrl>().is_err(), "{bad}");
        }
    }
}
