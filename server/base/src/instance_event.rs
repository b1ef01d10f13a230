//! The names and meanings of instance events, for `quorate why` and the HTTP API.

use quorate_proto::v1::{InstanceEvent, InstanceEventKind};

/// An event's stable name, and its meaning for people.
pub fn describe(event: &InstanceEvent) -> (&'static str, &'static str) {
    use quorate_proto::v1::RemovalReason as Reason;
    match event.kind() {
        InstanceEventKind::Registered => ("registered", "the instance was registered"),
        InstanceEventKind::Replaced => ("replaced", "another client registered the same ID"),
        InstanceEventKind::Removed => {
            let meaning = match event.reason() {
                Reason::Deregistered => {
                    "its client or an operator deregistered it, or its client closed the session"
                }
                Reason::LeaseExpired => "no heartbeat within the TTL",
                Reason::SessionLost => "its client's session had no heartbeat within the TTL",
                Reason::Operator => {
                    "its user lost the right to register it; or it is a copy, and its link was removed or an override in its region took it out"
                }
                Reason::LinkLost => {
                    "the link to its region was broken for too long; see 'quorate link list'"
                }
                Reason::Moved => "ownership moved to another server",
                Reason::Replaced => "another client registered the same ID",
                Reason::Unselected | Reason::Unspecified => "",
            };
            ("removed", meaning)
        }
        InstanceEventKind::Preserved => (
            "preserved",
            "eviction budget exhausted; expired instances are kept until they return or the budget refills",
        ),
        InstanceEventKind::Complete => (
            "complete",
            "the server finished its warm-up and has the full instance list",
        ),
        InstanceEventKind::SlotTaken => (
            "slot_moved",
            "the service's slot moved to the server reporting this",
        ),
        InstanceEventKind::Overridden => (
            "overridden",
            "an operator set an override; see 'quorate audit'",
        ),
        InstanceEventKind::Restored => ("restored", "an operator cleared an override"),
        // Of a newer server.
        InstanceEventKind::Unspecified => ("unknown", ""),
    }
}
