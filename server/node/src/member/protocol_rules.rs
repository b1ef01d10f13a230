//! Whether Consul's and Nacos's APIs keep the meaning that they had before cluster version 6.

use quorate_auth::Actor;
use quorate_proto::log::{Amendment, Document};
use quorate_server_base::service_error::ServiceError;
use quorate_server_base::version::PROTOCOL_EXTENSIONS;
use quorate_store::kinds::{CLUSTER_VERSION, CURRENT_PROTOCOL_RULES};

use super::Member;

pub(super) fn marker() -> Document {
    Document {
        name: CURRENT_PROTOCOL_RULES.to_owned(),
        content: Vec::new(),
    }
}

impl Member {
    /// `--protocol-rules`, or else the cluster's default.
    pub fn has_current_protocol_rules(&self) -> bool {
        let options = self.options();
        options.has_current_protocol_rules.unwrap_or_else(|| {
            let catalog = self.catalog();
            // A new cluster stores the marker with its first version.
            let is_starting = options.began_cluster_with.min(options.max_cluster_version)
                >= PROTOCOL_EXTENSIONS
                && catalog.get(CLUSTER_VERSION).is_none();
            is_starting || catalog.get(CURRENT_PROTOCOL_RULES).is_some()
        })
    }

    /// Makes a source's rules the default of its standby, whose names must mean the same after a promotion.
    pub async fn adopt_protocol_rules(
        &self,
        by: Actor<'_>,
        are_current: bool,
    ) -> Result<(), ServiceError> {
        loop {
            let catalog = self.catalog();
            let mut amendment = Amendment {
                version: catalog.version(),
                ..Amendment::default()
            };
            match (catalog.get(CURRENT_PROTOCOL_RULES), are_current) {
                (None, true) => amendment.put.push(marker()),
                (Some(_), false) => amendment.delete.push(marker().name),
                _ => return Ok(()),
            }
            if self.amend_for(by, Vec::new(), amendment).await? {
                return Ok(());
            }
        }
    }
}
