//! The documents of an instance's checks, and of its node's.

use std::borrow::Cow;

use quorate_mapping::consul::{NODE_MAINTENANCE, SERVICE_MAINTENANCE};
use serde::Serialize;
use serde_json::{Map, Value};

use super::Listed;
use crate::node::AGENT_CHECK;
use crate::record::{CheckStatus, Record};

#[derive(Clone, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Check<'a> {
    pub(crate) node: &'a str,
    #[serde(rename = "CheckID")]
    pub(crate) check_id: Cow<'a, str>,
    name: &'a str,
    pub(crate) status: CheckStatus,
    notes: &'a str,
    output: &'a str,
    #[serde(rename = "ServiceID")]
    service_id: &'a str,
    service_name: &'a str,
    service_tags: &'a [String],
    #[serde(rename = "Type")]
    kind: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    interval: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    timeout: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    definition: Option<&'a Map<String, Value>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    create_index: Option<u64>,
    /// Traefik learns from it that the instance has changed.
    modify_index: u64,
}

impl<'a> Listed<'a> {
    fn blank(self) -> Check<'a> {
        Check {
            node: self.entry.node_name(),
            ..Check::default()
        }
    }

    fn own_blank(self) -> Check<'a> {
        if self.is_node() {
            return self.blank();
        }
        Check {
            service_id: self.entry.id(),
            service_name: self.service,
            service_tags: &self.entry.tags,
            modify_index: self.entry.index(),
            ..self.blank()
        }
    }

    /// The checks in the instance's registration, and the check that stands for its maintenance
    /// mode.
    pub(crate) fn registered_checks(self) -> Vec<Check<'a>> {
        let states = &self.entry.states;
        let state = |id: &str| {
            let output = states.0.get(id).map_or("", |it| it.output.as_str());
            (states.status(id), output)
        };
        self.record()
            .map(|record| checks_of(record, &self.own_blank(), state))
            .unwrap_or_default()
    }

    /// The registered checks, preceded by one that stands for the instance's status if the servers
    /// run none for it.
    pub(crate) fn checks(self) -> Vec<Check<'a>> {
        let (entry, mut checks) = (self.entry, self.registered_checks());
        let is_unchecked = self.record().is_none_or(|record| record.check.is_none());
        if is_unchecked
            && !self.is_node()
            && (entry.external().is_none() || entry.status != CheckStatus::Passing)
        {
            let check_id = ["service:", entry.id()].concat().into();
            let check = Check {
                check_id,
                name: "Instance status",
                status: entry.status,
                ..self.own_blank()
            };
            checks.insert(0, check);
        }
        checks
    }

    /// The checks of the instance's node. Those that the servers run have no output here.
    pub(crate) fn node_checks(self) -> Vec<Check<'a>> {
        let (record, blank) = (self.record(), self.blank());
        let status = |id: &str| {
            record
                .and_then(|it| it.node_failures.get(id).copied())
                .unwrap_or(CheckStatus::Passing)
        };
        let nodes = self.entry.checked_nodes.iter();
        let mut all = Vec::from_iter(
            nodes.flat_map(|node| checks_of(&node.record, &blank, |id| (status(id), ""))),
        );
        let is_on_server = record
            .and_then(|it| it.node.as_ref())
            .is_some_and(|node| node.is_server);
        if is_on_server || self.entry.external().is_none() {
            let agent = Check {
                check_id: AGENT_CHECK.into(),
                name: "Serf Health Status",
                status: if self.is_agent_lost() {
                    CheckStatus::Critical
                } else {
                    status(AGENT_CHECK)
                },
                ..blank
            };
            all.insert(0, agent);
        }
        // A copy from another region comes without its node.
        for (id, status) in record.into_iter().flat_map(|it| &it.node_failures) {
            if all.iter().all(|check| check.check_id != id.as_str()) {
                all.push(Check {
                    check_id: id.as_str().into(),
                    name: id,
                    status: *status,
                    ..blank
                });
            }
        }
        all
    }
}

/// `state` gives the status and the output of a check that the servers run.
fn checks_of<'a>(
    record: &'a Record,
    blank: &Check<'a>,
    state: impl Fn(&str) -> (CheckStatus, &'a str),
) -> Vec<Check<'a>> {
    let run = record.checks().map(|check| {
        let (status, output) = state(&check.id);
        Check {
            check_id: check.id.as_str().into(),
            name: &check.name,
            status,
            notes: &check.details.notes,
            output,
            kind: check.kind.name(),
            interval: &check.details.interval,
            timeout: &check.details.timeout,
            ..*blank
        }
    });
    let reported = record.reported_checks().map(|(id, check)| Check {
        check_id: id.as_str().into(),
        name: &check.name,
        status: check.status,
        notes: &check.notes,
        output: &check.output,
        kind: &check.kind,
        definition: Some(&check.definition),
        create_index: Some(check.indexes.create_index),
        modify_index: check.indexes.modify_index,
        ..*blank
    });
    let maintenance = record.maintenance.as_deref().map(|notes| {
        let (check_id, name) = match blank.service_id {
            "" => (NODE_MAINTENANCE.into(), "Node Maintenance Mode"),
            id => (
                [SERVICE_MAINTENANCE, id].concat().into(),
                "Service Maintenance Mode",
            ),
        };
        Check {
            check_id,
            name,
            status: CheckStatus::Critical,
            notes,
            kind: "maintenance",
            ..*blank
        }
    });
    run.chain(reported).chain(maintenance).collect()
}
