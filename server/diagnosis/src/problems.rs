//! The document of `GET /v1/problems`, and the findings that `quorate doctor` makes of it.

use quorate_alert::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::checks::{Finding, warning};

/// The problems of services and jobs.
#[derive(Debug, Default, Deserialize, Serialize, ToSchema)]
pub struct ProblemList {
    /// Outages first, and then by kind and name.
    pub problems: Vec<ListedProblem>,
    /// The number of all problems, whatever the limit.
    pub total: usize,
    /// The checks that have failed, each with the reason. For people.
    pub unchecked: Vec<String>,
    /// Whether there were too many keys to search them all for queues, scheduled jobs and partition groups.
    pub incomplete: bool,
}

/// A problem, and the service or the job that has it.
#[derive(Debug, Deserialize, Serialize, ToSchema)]
pub struct ListedProblem {
    pub kind: ProblemKind,
    /// Null unless it is a service's.
    #[schema(required)]
    pub namespace: Option<String>,
    pub name: String,
    #[serde(flatten)]
    pub problem: Problem,
}

/// The kind of thing that has a problem.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ProblemKind {
    Service,
    Queue,
    Schedule,
    Partitions,
}

impl ProblemKind {
    /// The name in JSON and in metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Service => "service",
            Self::Queue => "queue",
            Self::Schedule => "schedule",
            Self::Partitions => "partitions",
        }
    }
}

impl ProblemList {
    /// All are warnings, because the cluster itself works.
    pub fn findings(self) -> Vec<Finding> {
        let more = self.total.saturating_sub(self.problems.len());
        let listed = self.problems.into_iter().map(|listed| {
            let namespace = listed.namespace.map_or_else(String::new, |name| name + "/");
            let (kind, name, problem) = (listed.kind.name(), listed.name, listed.problem);
            let text = format!("{kind} {namespace}{name}: {}", problem.text);
            Finding {
                code: problem.code,
                ..warning("", text, &*problem.advice)
            }
        });
        let rest = (more > 0).then(|| {
            let text = format!("further problems of services and jobs: {more}");
            warning(
                "more_service_problems",
                text,
                "list them with 'quorate services --all-namespaces', or in the console",
            )
        });
        listed.chain(rest).collect()
    }
}
