//! The problems of all services and jobs that a user may see. The console and the command line show this list.

use std::time::Duration;

use quorate_alert::Problem;
use quorate_server_base::service_error::ServiceError;
use quorate_server_diagnosis::{ListedProblem, ProblemKind, ProblemList};

use super::registry_admission::ALL_NAMESPACES;
use super::{Caller, Service};

impl Service {
    /// Any user may ask, without a quorum. With a `namespace`, which may be `*`, it lists only the problems of services.
    pub async fn problems(
        &self,
        caller: &Caller,
        namespace: Option<&str>,
        limit: usize,
    ) -> Result<ProblemList, ServiceError> {
        let store = self.admit_anyone(caller)?.store();
        let (admin, user) = self.admit_operator(caller)?;
        let survey = async {
            match namespace {
                None => {
                    admin
                        .surveyor
                        .figures(store, self.auth(), Some(&user))
                        .await
                }
                Some(_) => Some(Default::default()),
            }
        };
        // A command that follows a change must see it.
        let (census, jobs) = tokio::join!(Box::pin(admin.census(Duration::ZERO)), Box::pin(survey));
        let (census, mut list) = (census?, ProblemList::default());
        let mut found: Vec<(ProblemKind, Option<&str>, &str, &Problem)> = Vec::new();
        match &census.services {
            Ok(services) => {
                let namespace = namespace.filter(|namespace| *namespace != ALL_NAMESPACES);
                for (key, verdict) in services {
                    if !verdict.problems.is_empty()
                        && namespace.is_none_or(|namespace| namespace == key.namespace())
                        && user.may_discover(Some(&key.into()))
                    {
                        let listed = |problem| {
                            (
                                ProblemKind::Service,
                                Some(key.namespace()),
                                key.name(),
                                problem,
                            )
                        };
                        found.extend(verdict.problems.iter().map(listed));
                    }
                }
            }
            Err(error) => list
                .unchecked
                .push(format!("services: {}", error.message())),
        }
        if census.ranking.is_none() {
            list.unchecked
                .push("calls: the data nodes did not respond in time".to_owned());
        }
        match &jobs {
            Some(jobs) => {
                let named = jobs.problems().filter(|(_, name, _)| !name.is_empty());
                found.extend(named.map(|(kind, name, problem)| (kind, None, name, problem)));
                list.incomplete = jobs.incomplete;
            }
            None => list
                .unchecked
                .push("jobs: the keys were not read in time".to_owned()),
        }
        found.sort_by_key(|(.., problem)| !problem.outage);
        list.total = found.len();
        for (kind, namespace, name, problem) in found.into_iter().take(limit) {
            list.problems.push(ListedProblem {
                kind,
                namespace: namespace.map(str::to_owned),
                name: name.to_owned(),
                problem: problem.clone(),
            });
        }
        Ok(list)
    }
}
