//! The transitions of a hold, against the table in their documentation.

use super::*;

const EVENTS: [Event; 5] = [
    Event::Lost,
    Event::Closed,
    Event::Stopped("second"),
    Event::Abandoned("second"),
    Event::WorkEnded,
];
const STATES: [State; 5] = [
    State::Held,
    State::Draining("first"),
    State::Expiring("first"),
    State::Ended(Some("first")),
    State::Ended(None),
];

fn name(state: State) -> String {
    format!("`{}`", format!("{state:?}").split('(').next().unwrap())
}

#[test]
fn the_table_has_every_transition() {
    let rows = include_str!("hold.rs").lines();
    let rows = Vec::from_iter(rows.filter_map(|line| line.strip_prefix("//! | `")));
    for (is_scoped, other_kind) in [(true, "bare"), (false, "scoped")] {
        for state in STATES {
            let row = rows
                .iter()
                .find(|row| row.starts_with(&name(state)[1..]) && !row.contains(other_kind));
            for (column, event) in EVENTS.into_iter().enumerate() {
                let cell = row.map_or("", |row| row.split('|').nth(column + 1).unwrap().trim());
                let next = state.after(event, is_scoped);
                let change = if next == state {
                    String::new()
                } else {
                    name(next)
                };
                assert_eq!(
                    change, cell,
                    "{state:?} after {event:?}, scoped: {is_scoped}"
                );
            }
        }
    }
}

#[test]
fn a_loss_keeps_its_cause_and_a_release_never_becomes_one() {
    for (event, is_scoped) in EVENTS
        .into_iter()
        .flat_map(|event| [(event, true), (event, false)])
    {
        for state in &STATES[1..] {
            assert_eq!(state.after(event, is_scoped).loss(), state.loss());
        }
        let is_signalled = State::Held.after(event, is_scoped).loss().is_some();
        assert_eq!(is_signalled, event != Event::WorkEnded);
    }
}
