//! The settings that all users of a queue share, and the conditions that open it.

use quorate_proto::queue::DEFAULT_MAX_DELIVERIES;
use quorate_proto::v1::queue_refusal::Reason;
use quorate_proto::v1::{QueueRefusal, QueueSettings};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::layout::{OPEN, READY, SETTINGS};
use crate::{Keys, KeysMut, Queue, Stated};

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub(crate) struct Settings {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    max_deliveries: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    opens: Option<Conditions>,
    /// Set by a reset: the conditions apply until a program states its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    opens_replaceable: bool,
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
struct Conditions {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    at_size: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    on_item: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    on_release: bool,
}

pub(crate) fn refusal(reason: Reason, message: impl Into<String>) -> QueueRefusal {
    QueueRefusal {
        reason: reason.into(),
        message: message.into(),
    }
}

fn conflict(cause: &str) -> QueueRefusal {
    let advice = "use the stored settings, or allow new ones with 'quorate queue reset'";
    refusal(Reason::Conflict, format!("{cause}; {advice}"))
}

impl Settings {
    /// These settings and the stated ones together.
    pub(crate) fn merged(&self, stated: &Stated) -> Result<Self, QueueRefusal> {
        let (mut merged, own) = (self.clone(), &stated.settings);
        merged.max_deliveries = match stated.replaces {
            true => own.max_deliveries.or(self.max_deliveries),
            false => self.max_deliveries.or(own.max_deliveries),
        };
        let conditions = Conditions {
            at_size: own.opens_at_size,
            on_item: own.opens_on_item.clone(),
            on_release: own.opens_on_release,
        };
        match &self.opens {
            _ if conditions == Conditions::default() => {}
            Some(stored) if *stored != conditions && !self.opens_replaceable => {
                let (stored, own) = (json!(stored), json!(conditions));
                return Err(conflict(&format!(
                    "its setting opens is {stored}, not {own}"
                )));
            }
            _ => (merged.opens, merged.opens_replaceable) = (Some(conditions), false),
        }
        Ok(merged)
    }

    pub(crate) fn max_deliveries(&self) -> u32 {
        self.max_deliveries.unwrap_or(DEFAULT_MAX_DELIVERIES)
    }

    pub(crate) fn is_conditional(&self) -> bool {
        self.opens.is_some()
    }

    pub(crate) fn in_effect(&self) -> QueueSettings {
        let opens = self.opens.clone().unwrap_or_default();
        QueueSettings {
            max_deliveries: Some(self.max_deliveries()),
            opens_at_size: opens.at_size,
            opens_on_item: opens.on_item,
            opens_on_release: opens.on_release,
        }
    }
}

impl<K: Keys> Queue<K> {
    /// `None` if the key is missing, or else whether it could be decoded.
    fn stored_settings(&self) -> Result<Option<serde_json::Result<Settings>>, K::Error> {
        let row = self.keys.get(&self.layout.key(SETTINGS, ""))?;
        Ok(row.map(|row| serde_json::from_slice(&row.value)))
    }

    pub(crate) fn settings(&self) -> Result<Settings, K::Error> {
        let stored = self.stored_settings()?;
        Ok(stored.and_then(Result::ok).unwrap_or_default())
    }

    pub(crate) fn has(&self, part: &str) -> Result<bool, K::Error> {
        Ok(self.keys.get(&self.layout.key(part, ""))?.is_some())
    }

    pub(crate) fn is_open(&self, settings: &Settings) -> Result<bool, K::Error> {
        let Some(opens) = &settings.opens else {
            return Ok(true);
        };
        if self.has(OPEN)? {
            return Ok(true);
        }
        if let Some(name) = &opens.on_item
            && self.keys.count(&self.layout.named(name))? > 0
        {
            return Ok(true);
        }
        let Some(size) = opens.at_size else {
            return Ok(false);
        };
        let missing = (size as usize).saturating_sub(self.count(READY)?);
        Ok(self.keys.count(&self.layout.inbox())? >= missing
            && self.inbox(missing, i64::MAX)?.len() == missing)
    }
}

impl<K: KeysMut> Queue<K> {
    /// Adds the stated settings to the stored ones. A queue is listed from then on.
    pub(crate) fn state(
        &mut self,
        stated: &Stated,
    ) -> Result<Result<Settings, QueueRefusal>, K::Error> {
        let Ok(stored) = self.stored_settings()?.transpose() else {
            return Ok(Err(conflict("its stored settings are not valid")));
        };
        let merged = stored.clone().unwrap_or_default().merged(stated);
        if let Ok(merged) = &merged
            && Some(merged) != stored.as_ref()
        {
            self.store(merged);
        }
        Ok(merged)
    }

    fn store(&mut self, settings: &Settings) {
        let (key, text) = (self.layout.key(SETTINGS, ""), json!(settings).to_string());
        self.keys.put(key, text.into(), 0);
    }

    /// Records that a condition is met, before the items that meet it go.
    pub(crate) fn keep_open(&mut self, settings: &Settings) -> Result<(), K::Error> {
        if settings.is_conditional() && !self.has(OPEN)? && self.is_open(settings)? {
            self.keys.put(self.layout.key(OPEN, ""), Vec::new(), 0);
        }
        Ok(())
    }

    /// Removes the settings, except conditions whose loss would deliver items that are held back.
    pub(crate) fn reset(&mut self) -> Result<(), K::Error> {
        let was_opened = self.keys.delete(&self.layout.key(OPEN, ""));
        if self.has(SETTINGS)? {
            let stored = self.settings()?;
            let opens = stored.opens.filter(|_| !was_opened);
            self.store(&Settings {
                max_deliveries: None,
                opens_replaceable: opens.is_some(),
                opens,
                unknown: stored.unknown,
            });
        }
        Ok(())
    }
}
