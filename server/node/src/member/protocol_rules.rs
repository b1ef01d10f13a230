//! A member's `--protocol-rules`, and the cluster's stored default.

use quorate_auth::Actor;
use quorate_proto::log::{Amendment, Document};
use quorate_protocol_rules::Rules;
use quorate_server_base::service_error::ServiceError;
use quorate_store::kinds::CURRENT_PROTOCOL_RULES;

use super::Member;

/// The content of the marker for `exact`. Release 0.3.0 ignores the content.
const EXACT: &[u8] = b"exact";

pub(super) fn marker() -> Document {
    Document {
        name: CURRENT_PROTOCOL_RULES.to_owned(),
        content: Vec::new(),
    }
}

impl Member {
    /// `--protocol-rules`, or else the cluster's default.
    pub fn protocol_rules(&self) -> Rules {
        self.options().protocol_rules.unwrap_or(Rules::Exact)
    }

    /// Whether this member serves Consul's or Nacos's API by a new cluster's default rules, which nobody has chosen.
    pub fn has_unchosen_protocol_rules(&self) -> bool {
        let options = self.options();
        options.uses_protocol_rules
            && options.protocol_rules.is_none()
            && self.protocol_rules() == Rules::default()
    }

    /// Makes a source's rules the default of its standby, whose names must mean the same after a promotion.
    pub async fn adopt_protocol_rules(
        &self,
        by: Actor<'_>,
        rules: Rules,
    ) -> Result<(), ServiceError> {
        let (has_current, has_exact) = rules.to_wire();
        let wanted = has_current.then_some(if has_exact { EXACT } else { &[] });
        loop {
            let catalog = self.catalog();
            let mut amendment = Amendment {
                version: catalog.version(),
                ..Amendment::default()
            };
            match wanted {
                _ if catalog.get(CURRENT_PROTOCOL_RULES) == wanted => return Ok(()),
                Some(content) => amendment.put.push(Document {
                    content: content.to_vec(),
                    ..marker()
                }),
                None => amendment.delete.push(marker().name),
            }
            if self.amend_for(by, Vec::new(), amendment).await? {
                return Ok(());
            }
        }
    }
}
