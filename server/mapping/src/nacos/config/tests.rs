use quorate_proto::v1::{ConfigBody, ConfigDocument, Signature};

use super::export::{self, Item};
use super::*;

fn item(data_id: &str, fields: &[(&'static str, &str)]) -> Item {
    Item {
        group: "G".to_owned(),
        data_id: data_id.to_owned(),
        content: "x".to_owned(),
        fields: fields
            .iter()
            .map(|(name, value)| (*name, (*value).to_owned()))
            .collect(),
    }
}

#[test]
fn every_data_id_of_nacos_is_listed_as_it_was_given() {
    let long = "a".repeat(MAX_DATA_ID);
    for group in ["", "-g", &long[..MAX_GROUP]] {
        for data_id in [".env", "a.yaml", "订单.yaml", &long] {
            let name = Name::new("dev", group, data_id);
            let given = publication(&name, String::new(), Fields::new()).unwrap();
            let version = ConfigVersion {
                body: Some(ConfigBody {
                    attributes: given.foreign.unwrap().attributes,
                    ..ConfigBody::default()
                }),
                ..ConfigVersion::default()
            };
            assert_eq!(name_of("dev", &key(&name).unwrap(), &version), name);
        }
    }
    for data_id in ["", "a b", "a*", &format!("{long}a")] {
        assert!(key(&Name::new("", "", data_id)).is_err(), "{data_id}");
    }
}

#[test]
fn the_largest_export_is_read_back_with_its_fields() {
    let fields = [
        (APP, "007"),
        (TYPE, "xml"),
        (DESCRIPTION, "\"é\u{85}\n- a: b"),
        (DATA_KEY, "k"),
    ];
    let items: Vec<_> = (0..export::MAX_ITEMS)
        .map(|n| item(&n.to_string(), &fields))
        .collect();
    assert!(export::read(export::write(items.clone(), true)) == (items, Vec::new()));
}

#[test]
fn an_import_names_what_it_cannot_read() {
    let items = vec![item("b.c.yml", &[(APP, "shop")]), item("a", &[])];
    let mut files = export::write(items.clone(), true);
    assert_eq!(files[2].1, "G.b.c~yml.app=shop\r\n");
    let others = [".metadata.yml", "loose", "a/b/c"].map(str::to_owned);
    files.extend(others.clone().map(|path| (path, "[".to_owned())));
    assert_eq!(export::read(files), (items, others.to_vec()));
}

#[test]
fn a_history_has_the_contents_from_before_each_change() {
    let versions = [(5, 0), (4, 2), (3, 2), (2, 1)].map(|(number, base)| ConfigVersion {
        number,
        base,
        ..ConfigVersion::default()
    });
    let document = ConfigDocument {
        history: vec![2, 4, 5],
        deleted: Some(Signature::default()),
        ..ConfigDocument::default()
    };
    let all = history::entries(&document, &versions);
    assert_eq!(
        Vec::from_iter(all.iter().map(|entry| (entry.operation, entry.version))),
        [("D", 5), ("I", 5), ("D", 4), ("U", 2)]
    );
}
