//! Counts the calls of other registries' routes that this member does not serve, for `quorate doctor`.

use parking_lot::Mutex;
use quorate_proto::v1::UnservedRoute;

const MAX_ROUTES: usize = 200;
const MAX_ROUTE_BYTES: usize = 100;

#[derive(Default)]
pub struct UnservedRoutes(Mutex<Vec<UnservedRoute>>);

impl UnservedRoutes {
    /// In a full list, a new route replaces the oldest of those with the fewest calls.
    pub fn count(&self, api: &str, route: &str) {
        let printable = |one: char| if matches!(one, ' '..='~') { one } else { '?' };
        let route = String::from_iter(route.chars().take(MAX_ROUTE_BYTES).map(printable));
        let mut all = self.0.lock();
        if let Some(known) = all
            .iter_mut()
            .find(|one| one.api == api && one.route == route)
        {
            known.calls += 1;
            return;
        }
        if all.len() == MAX_ROUTES {
            all.sort_by_key(|one| one.calls);
            all.remove(0);
        }
        all.push(UnservedRoute {
            api: api.to_owned(),
            route,
            calls: 1,
        });
    }

    pub(super) fn list(&self) -> Vec<UnservedRoute> {
        self.0.lock().clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_displaces_no_route_in_use() {
        let routes = UnservedRoutes::default();
        routes.count("consul", "GET /\u{1b}");
        routes.count("consul", "GET /\n");
        for index in 0..2 * MAX_ROUTES {
            routes.count("consul", &format!("{index:<500}"));
        }
        let list = routes.list();
        assert_eq!(list.len(), MAX_ROUTES);
        assert!(list.iter().all(|one| one.route.len() <= MAX_ROUTE_BYTES));
        assert!(
            list.iter()
                .any(|one| one.route == "GET /?" && one.calls == 2)
        );
    }
}
