use quorate_proto::v1::{ConfigPublication, PublishConfigRequest};
use quorate_store::Catalog;

use super::*;

fn put(catalog: &mut Catalog, user: &str, name: &str, content: String) -> Result<(), Error> {
    let publication = ConfigPublication {
        document: Some((&key(name)).into()),
        content: Some(content),
        ..Default::default()
    };
    let given = PublishConfigRequest {
        documents: vec![publication],
        ..Default::default()
    };
    let request = Request {
        signature: &Signature {
            user: user.to_owned(),
            ..Default::default()
        },
        require: &|_, _| Ok(()),
        is_root: false,
        rules: quorate_proto::v1::ConfigRules::OneParser,
        keys: &SecretKeys::default(),
        listeners: &HashMap::new(),
        force: false,
    };
    assert!(catalog.amend(publish(catalog, &given, &request)?.0.unwrap()));
    Ok(())
}

fn key(name: &str) -> ServiceKey {
    ServiceKey::new("shop", name).unwrap()
}

#[test]
fn a_history_is_bounded_by_its_count_and_by_its_size() {
    let mut catalog = Catalog::default();
    for (name, size, count, kept) in [("a.txt", 1, 105, 100), ("a.txt.txt", 1_000_000, 10, 8)] {
        for number in 1..=count {
            put(
                &mut catalog,
                "",
                name,
                format!("{number}{}", "x".repeat(size)),
            )
            .unwrap();
        }
        let numbers = Vec::from_iter(
            versions(&catalog, &key(name))
                .iter()
                .rev()
                .map(|one| one.number),
        );
        assert_eq!(numbers, Vec::from_iter(count - kept + 1..=count));
        assert_eq!(document(&catalog, &key(name)).unwrap().history, numbers);
    }
}

#[test]
fn a_user_that_fills_the_catalog_loses_its_own_history_and_leaves_room_for_the_others() {
    let (mut catalog, large) = (Catalog::default(), |mark| {
        format!("{mark}{}", "x".repeat(1_000_000))
    });
    (0..4).for_each(|mark| put(&mut catalog, "flood", "old.txt", large(mark)).unwrap());
    let full = (0..).find_map(|n| put(&mut catalog, "flood", &format!("{n}.txt"), large(0)).err());
    assert_eq!(full.unwrap().code(), ErrorCode::ResourceExhausted);
    put(&mut catalog, "quiet", "quiet.txt", large(0)).unwrap();
    put(&mut catalog, "flood", "old.txt", large(4)).unwrap();
    // The other user has made its share smaller, so the new version displaces two.
    assert_eq!(versions(&catalog, &key("old.txt")).len(), 3);
}
