//! Recognizes the requests that a connected edge node forwards.

use quorate_server_api::forwarded::HasKey;

use super::Upstream;

impl Upstream {
    pub fn has_key(&self) -> HasKey {
        let upstream = self.clone();
        Box::new(move |id, given| {
            let edge = upstream.0.connections.lock().get(&id).cloned();
            edge.is_some_and(|edge| {
                // In constant time.
                let pairs = edge.forwarding_key.bytes().zip(given.bytes());
                let difference = pairs.fold(0, |all, (ours, theirs)| all | (ours ^ theirs));
                difference == 0 && edge.forwarding_key.len() == given.len()
            })
        })
    }
}
