//! The result of each check in one evaluation of a rollout, including the checks that could not be made.

use quorate_proto::v1::{RolloutCheck, RolloutCheckState as State};

/// The stable names of the checks, in the order in which they are shown.
pub(crate) const ACCEPTANCE: &str = "acceptance";
pub(crate) const HEALTH: &str = "health";
pub(crate) const EXITS: &str = "exits";
pub(crate) const SERVED_CALLS: &str = "served_calls";
pub(crate) const LATENCY: &str = "latency";
pub(crate) const MADE_CALLS: &str = "made_calls";

/// Each kind has its most serious finding.
#[derive(Clone, Debug, Default)]
pub(crate) struct Checks(pub(crate) Vec<RolloutCheck>);

/// The stable name of a state, such as `not_checked`.
pub fn check_state_name(state: State) -> String {
    let name = state.as_str_name();
    name.trim_start_matches("ROLLOUT_CHECK_STATE_")
        .to_lowercase()
}

impl Checks {
    pub(crate) fn note(&mut self, name: &str, state: State, detail: impl Into<String>) {
        let new = RolloutCheck {
            name: name.to_owned(),
            state: state.into(),
            detail: detail.into(),
        };
        match self.0.iter_mut().find(|one| one.name == name) {
            Some(old) if old.state() < state => *old = new,
            Some(_) => {}
            None => self.0.push(new),
        }
    }

    /// The detail of the first check in this state.
    pub(crate) fn first(&self, state: State) -> Option<String> {
        let found = self.0.iter().find(|one| one.state() == state);
        found.map(|one| one.detail.clone())
    }

    /// Such as `; not checked: health, served calls`, or nothing.
    pub(crate) fn omissions(&self) -> String {
        let omitted = self.0.iter().filter(|one| one.state() == State::NotChecked);
        match Vec::from_iter(omitted.map(|one| one.name.replace('_', " "))).join(", ") {
            names if names.is_empty() => names,
            names => format!("; not checked: {names}"),
        }
    }
}
