//! The tree on a map in memory. Its agreement with etcd is tested in `tests/etcd` and `tests/interop`.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;

use super::*;

#[derive(Default)]
struct Map(BTreeMap<Vec<u8>, Vec<u8>>);

impl Keys for Map {
    type Error = Infallible;

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Infallible> {
        Ok(self.0.get(key).cloned())
    }

    fn scan(
        &self,
        prefix: &[u8],
        limit: usize,
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), Infallible> {
        let found = self.0.range(prefix.to_vec()..layout::prefix_end(prefix));
        found.take(limit).for_each(|(key, value)| visit(key, value));
        Ok(())
    }
}

impl Map {
    /// Also checks what the store relies on.
    fn apply(&mut self, write: &V2Write) -> Option<Outcome> {
        let Ok(Plan { changes, outcome }) = plan(self, write);
        assert!(changes.is_empty() || !matches!(outcome, Some(Outcome::Error(_))));
        let mut changed = BTreeSet::new();
        for change in changes {
            let (keys, value) = match change {
                Change::Put(key, value) => (vec![key], Some(value)),
                Change::Delete(key) => (vec![key], None),
                Change::DeletePrefix(prefix) => {
                    let found = self.0.keys().filter(|key| key.starts_with(&prefix));
                    (found.cloned().collect(), None)
                }
            };
            for key in keys {
                assert!(changed.insert(key.clone()), "{write:?}");
                match &value {
                    Some(value) => self.0.insert(key, value.clone()),
                    None => self.0.remove(&key),
                };
            }
        }
        outcome
    }

    fn keys(&self, prefix: &str) -> BTreeSet<Vec<u8>> {
        let keys = self.0.keys().cloned();
        keys.filter(|key| key.starts_with(prefix.as_bytes()))
            .collect()
    }
}

fn write(action: V2Action, path: &str) -> V2Write {
    V2Write {
        action: action.into(),
        path: path.to_owned(),
        ..V2Write::default()
    }
}

#[test]
fn random_writes_leave_no_orphan_and_one_expiry_entry_for_each_ttl() {
    let (mut map, mut state, mut events) = (Map::default(), 1u64, 0);
    let mut draw = |below: u64| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (state >> 33) % below
    };
    for now_ms in 1..7_000 {
        // Names that sort on both sides of the slash.
        let names = (0..draw(4)).map(|_| ["/a", "/a.", "/a0", "/_"][draw(4) as usize]);
        let path: String = names.collect();
        let write = V2Write {
            action: draw(9) as i32,
            path,
            dir: draw(3) == 0,
            recursive: draw(3) == 0,
            in_order: draw(9) == 0,
            refresh: draw(5) == 0,
            expires_at_ms: draw(2) * (now_ms / 50 + draw(3)) * 50,
            now_ms,
            ..V2Write::default()
        };
        if let Some(Outcome::Event(event)) = map.apply(&write) {
            events += 1;
            assert_eq!(read::event(&map, events), Ok(Some(event)));
        }
        assert_eq!(read::index(&map), Ok(events));
        let mut expiries = BTreeSet::new();
        for key in map.keys("_v2/nodes") {
            let path = layout::node_path(&key).unwrap();
            let [node, parent] = [&path, &path.parent()].map(|at| read::node(&map, at).unwrap());
            assert!(parent.unwrap().dir, "{path:?}");
            let at_ms = node.unwrap().expires_at_ms;
            expiries.extend((at_ms > 0).then(|| layout::expiry(at_ms, path.as_str())));
        }
        assert_eq!(map.keys(layout::EXPIRY), expiries);
    }
    assert_eq!(map.keys(layout::EVENTS).len() as u64, layout::HISTORY);
    assert_eq!(read::event(&map, events - layout::HISTORY), Ok(None));
}

#[test]
fn an_expiry_that_a_refresh_has_overtaken_removes_nothing() {
    let mut map = Map::default();
    for (refresh, expires_at_ms) in [(false, 100), (true, 200)] {
        map.apply(&V2Write {
            refresh,
            expires_at_ms,
            ..write(V2Action::Set, "/k")
        });
    }
    let expire = |now_ms| V2Write {
        now_ms,
        ..write(V2Action::Expire, "")
    };
    assert_eq!(map.apply(&expire(199)), None);
    assert!(matches!(map.apply(&expire(200)), Some(Outcome::Event(_))));
    assert!(map.keys("_v2/nodes").is_empty());
}

/// Stored data and every member's hash depend on these bytes.
#[test]
fn the_stored_format_stays() {
    let mut map = Map::default();
    map.apply(&V2Write {
        value: b"v".to_vec(),
        expires_at_ms: 9,
        now_ms: 7,
        ..write(V2Action::Set, "/a/b")
    });
    let stored: [(&[u8], &[u8]); 5] = [
        (
            b"_v2/events/001",
            b"\x08\x01\x12\x0f\x0a\x04/a/b\x12\x01v\x20\x01\x28\x01\x30\x09\x28\x07",
        ),
        (b"_v2/expiry/00000000000000000009/a/b", b""),
        (b"_v2/index", b"1"),
        (b"_v2/nodes//a", b"\x18\x01\x20\x01\x28\x01"),
        (b"_v2/nodes/a//b", b"\x12\x01v\x20\x01\x28\x01\x30\x09"),
    ];
    let found = map.0.iter().map(|(key, value)| (&key[..], &value[..]));
    assert_eq!(Vec::from_iter(found), stored);
}
