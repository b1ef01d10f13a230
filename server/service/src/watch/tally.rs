//! Counts a stream's watches toward its user's share of `--max-watches`.

use quorate_server_node::member::Member;

/// The watches of one stream that are counted, until this is dropped.
pub(super) struct Counted {
    member: Member,
    user: String,
    watches: usize,
}

impl Counted {
    pub(super) fn new(member: &Member) -> Self {
        Self {
            member: member.clone(),
            user: String::new(),
            watches: 0,
        }
    }

    /// Sets their number. `user` is empty for an anonymous client.
    pub(super) fn set(&mut self, user: &str, watches: usize) {
        if watches == self.watches {
            return;
        }
        let mut tally = self.member.options().limits.watches_by_user.lock();
        tally.remove(&self.user, self.watches);
        tally.add(user.to_owned(), watches);
        user.clone_into(&mut self.user);
        self.watches = watches;
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.set("", 0);
    }
}
