//! Seals data that an edge node keeps for the members, so that they can trust it when it comes back.

use ring::hmac;

use super::Auth;

impl Auth {
    /// A seal that holds while `user` is the same account, or is absent. Empty while authentication is disabled.
    pub fn seal(&self, user: &str, data: &[u8]) -> Vec<u8> {
        let seal =
            |(key, signed): (hmac::Key, Vec<u8>)| hmac::sign(&key, &signed).as_ref().to_vec();
        self.seal_input(user, data).map(seal).unwrap_or_default()
    }

    /// Always true while authentication is disabled, because anybody may then do anything.
    pub fn is_sealed(&self, user: &str, data: &[u8], seal: &[u8]) -> bool {
        match self.seal_input(user, data) {
            Some((key, signed)) => hmac::verify(&key, &signed, seal).is_ok(),
            None => !self.is_enabled(),
        }
    }

    fn seal_input(&self, user: &str, data: &[u8]) -> Option<(hmac::Key, Vec<u8>)> {
        let state = self.state();
        let key = hmac::Key::new(hmac::HMAC_SHA256, state.token_key()?);
        let created = state.user(user).map(|user| user.created());
        // A token's input starts with a number, and a ticket's with "ticket".
        let subject = format!("seal {user:?} {created:?} ");
        Some((key, [subject.as_bytes(), data].concat()))
    }
}
