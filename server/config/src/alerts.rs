//! The settings of alert delivery. A receiver's URL may hold a secret, so no error repeats one.

use std::fmt;
use std::time::Duration;

use quorate_server_base::receivers::{Kind, Receiver, Receivers};

use super::ServeArguments;
use super::values::period_or;

/// Maximum number of receivers of each kind: webhooks and Alertmanagers.
const MAX_RECEIVERS: usize = 8;
const DEFAULT_REPEAT: Duration = Duration::from_secs(4 * 3600);

/// A URL as it was written. It is checked later, because clap would quote a value that it rejects.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretUrl(String);

impl From<String> for SecretUrl {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl fmt::Debug for SecretUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<URL>")
    }
}

pub(super) fn receivers(settings: &ServeArguments) -> Result<Receivers, String> {
    let repeat = period_or(settings.alert_repeat, DEFAULT_REPEAT);
    let mut receivers = Receivers {
        all: Vec::new(),
        repeat: (!repeat.is_zero()).then_some(repeat),
        ca_file: settings.alert_ca_file.clone(),
    };
    for (kind, flag, urls) in [
        (Kind::Webhook, "alert-webhook", &settings.alert_webhook),
        (Kind::Alertmanager, "alertmanager", &settings.alertmanager),
    ] {
        let urls = urls.iter().flatten().map(|url| url.0.trim());
        for (number, url) in (1..).zip(urls.filter(|url| !url.is_empty())) {
            if number > MAX_RECEIVERS {
                return Err(format!("'{flag}' takes at most {MAX_RECEIVERS} URLs"));
            }
            let receiver = Receiver::parse(kind, url).ok_or_else(|| {
                format!(
                    "URL {number} of '{flag}' is invalid: expected http://HOST/PATH or https://HOST/PATH, with %2C \
                     for a comma inside it"
                )
            })?;
            if !receivers.ids().contains(&receiver.id) {
                receivers.all.push(receiver);
            }
        }
    }
    let readable = receivers.connector();
    readable.map_err(|error| format!("invalid 'alert-ca-file': {}", error.message()))?;
    Ok(receivers)
}
