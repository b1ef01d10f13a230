//! The names of queues, barriers and scheduled jobs, and where they keep state of their own.

use crate::Error;

/// The directory, beside a recipe's name, of the keys that etcd's Go recipes must not see.
const STATE_DIRECTORY: &str = "__quorate";
const MAX_NAME_BYTES: usize = 1024;

/// Rejects a name whose keys could mix with another's state. `kind` is the recipe's name in the message.
///
/// # Errors
/// `InvalidArgument`.
pub fn check_name(kind: &str, name: &str) -> Result<(), Error> {
    let last = name.rsplit_once('/').map_or(name, |(_, last)| last);
    let message = if name.is_empty() {
        format!("the {kind} name is empty")
    } else if name.len() > MAX_NAME_BYTES {
        let bytes = name.len();
        format!("the {kind} name has {bytes} bytes; the maximum is {MAX_NAME_BYTES}")
    } else if last.is_empty() {
        format!("invalid {kind} name {name:?}: remove the final \"/\"")
    } else if STATE_DIRECTORY.starts_with(last) || name.split('/').any(|s| s == STATE_DIRECTORY) {
        format!(
            "invalid {kind} name {name:?}: it overlaps the reserved directory \"{STATE_DIRECTORY}\"; choose another name"
        )
    } else {
        return Ok(());
    };
    Err(Error::invalid(message))
}

/// The prefix of a checked name's state. It does not start with the name, which Go's recipes read as
/// a prefix, but is in the name's directory, so that a role's prefix covers both.
#[must_use]
pub fn state_prefix(kind: &str, name: &str) -> String {
    let (directory, last) = name.split_at(name.rfind('/').map_or(0, |slash| slash + 1));
    format!("{directory}{STATE_DIRECTORY}/{kind}/{last}/")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ErrorCode;

    #[test]
    fn state_is_beside_the_name_and_never_under_another_state() {
        assert_eq!(state_prefix("queue", "a/b"), "a/__quorate/queue/b/");
        let names = ["jobs", "jobs2", "jobs/urgent", "/jobs", "a//jobs", "_a"];
        for name in names {
            check_name("queue", name).unwrap();
            let own = state_prefix("queue", name);
            assert!(!own.starts_with(name));
            let is_inside = |other: &&str| state_prefix("queue", other).starts_with(&own);
            assert_eq!(names.into_iter().filter(is_inside).count(), 1);
        }
    }

    #[test]
    fn names_that_could_collide_are_rejected() {
        for name in ["", "a/", "_", "a/__q", "a/__quorate/b", &"x".repeat(1025)] {
            let error = check_name("queue", name).unwrap_err();
            assert_eq!(error.code(), ErrorCode::InvalidArgument);
        }
    }
}
