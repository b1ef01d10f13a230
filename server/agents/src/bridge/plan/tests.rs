//! The rules of a plan.

use super::*;

const ORIGIN: &str = "bridge:old";

/// Has one instance for each address, as Nacos does.
struct ByAddress;

impl Target for ByAddress {
    fn shape(&self, copy: Entry) -> Result<Option<Entry>, String> {
        Ok(Some(copy))
    }

    fn is_keyed_by_address(&self) -> bool {
        true
    }
}

/// A listing with an entry for each service, id and address.
fn listing(all: &[(&str, &str, &str)]) -> Listing {
    let entries = all.iter().map(|&(service, id, address)| Entry {
        service: service.into(),
        instance: Instance {
            id: id.into(),
            ..Instance::new(address)
        },
    });
    Listing {
        entries: entries.collect(),
        ..Listing::default()
    }
}

fn planned(source: &Listing, target: &Listing) -> Plan {
    plan(ORIGIN, Ttl::DEFAULT, Some(source), target, &ByAddress)
}

fn copied(source: &Listing) -> Listing {
    let puts = planned(source, &Listing::default()).puts.into_iter();
    Listing {
        entries: puts.map(|put| put.copy).collect(),
        ..Listing::default()
    }
}

#[test]
fn only_a_copy_with_another_digest_is_written_again() {
    let source = listing(&[("web", "a", "a:1")]);
    let mut target = copied(&source);
    assert!(planned(&source, &target).puts.is_empty());
    target.entries[0]
        .instance
        .metadata
        .insert(DIGEST.into(), "earlier".into());
    let plan = planned(&source, &target);
    assert!(plan.puts[0].replaces.is_some() && plan.removals.is_empty());
}

#[test]
fn a_copy_that_a_write_replaces_is_not_removed() {
    let target = copied(&listing(&[("web", "east", "a:1"), ("web", "b", "b:1")]));
    let plan = planned(&listing(&[("web", "west", "a:1")]), &target);
    assert_eq!(plan.puts.len(), 1);
    assert!(plan.removals.iter().map(Entry::place).eq([("web", "b:1")]));
}

#[test]
fn a_partial_list_of_services_removes_copies_only_of_those_that_were_read() {
    let target = copied(&listing(&[("hidden", "a", "a:1"), ("empty", "a", "a:1")]));
    let mut source = Listing {
        services: ["empty".into()].into(),
        ..Listing::default()
    };
    assert_eq!(planned(&source, &target).removals.len(), 2);
    source.gap = Some(String::new());
    assert!(
        planned(&source, &target)
            .removals
            .iter()
            .map(Entry::place)
            .eq([("empty", "a:1")])
    );
}

#[test]
fn a_second_address_with_one_id_is_reported() {
    let source = listing(&[
        ("web", "a", "a:1"),
        ("web", "a", "b:1"),
        ("web", "worker", "a:1"),
    ]);
    let plan = planned(&source, &Listing::default());
    assert_eq!((plan.puts.len(), plan.impossible.len()), (1, 1));
}
