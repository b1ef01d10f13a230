//! The steps in which an operator applies or deletes a traffic policy.

use anyhow::{Context, Result};
use serde_json::{Map, Value};

use super::values::Variables;
use crate::server::Server;

/// A change of a policy, made with `quorate policy`.
#[derive(Clone, Debug)]
pub enum PolicyChange {
    /// Applies a document.
    Apply {
        /// The policy document. Its strings may contain `$variables`.
        document: Value,
        /// The variable that gets the revision.
        revision: Option<String>,
    },
    /// Deletes the policy of this service.
    Delete(String),
}

impl PolicyChange {
    /// Removes the keys of a change from a step, if it is one.
    pub fn take(step: &mut Map<String, Value>) -> Option<Self> {
        let text = |value: Value| value.as_str().map(str::to_owned);
        match step.remove("apply_policy") {
            Some(document) => Some(Self::Apply {
                document,
                revision: step.remove("as").and_then(text),
            }),
            None => step
                .remove("delete_policy")
                .and_then(text)
                .map(Self::Delete),
        }
    }

    /// Makes the change as root.
    ///
    /// # Errors
    /// When the command fails.
    pub async fn perform(&self, server: &Server, variables: &mut Variables) -> Result<()> {
        match self {
            Self::Apply { document, revision } => {
                let file = tempfile::Builder::new().suffix(".json").tempfile()?;
                std::fs::write(&file, variables.put_in(&document.to_string())?)?;
                let line = format!("policy apply {}", file.path().display());
                let applied = server.command(&line).await?;
                if let Some(name) = revision {
                    let revision = applied.pointer("/changes/0/revision");
                    let revision = revision.with_context(|| format!("no revision in {applied}"))?;
                    variables.set(name, variables.bytes(revision)?);
                }
            }
            Self::Delete(service) => {
                let line = format!("policy delete {}", variables.key(service)?);
                server.command(&line).await?;
            }
        }
        Ok(())
    }
}
