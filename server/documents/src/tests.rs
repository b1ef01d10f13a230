use std::collections::BTreeMap;

use proptest::prelude::*;
use quorate_proto::v1::ConfigFormat::{self, Json, Properties, Text, Toml, Yaml};
use quorate_proto::v1::{ConfigListener, ConfigListenerState, ConfigRelease};
use quorate_types::ServiceKey;

use super::*;

fn flat(tree: &Node, as_json: bool) -> Vec<String> {
    let entries = values(tree, as_json).unwrap().entries.into_iter();
    entries
        .map(|one| format!("{}={}", one.key, one.value))
        .collect()
}

fn tree(format: ConfigFormat, text: &str) -> Node {
    parse(format, text, 0).unwrap()
}

#[test]
fn every_format_gives_the_same_keys_and_keeps_a_numbers_spelling() {
    for (format, text) in [
        (
            Yaml,
            "\u{feff}---\ndb: {hosts: [a, b], v: 1.10}\non: true\n---\n",
        ),
        (
            Json,
            r#"{"db": {"hosts": ["a", "b"], "v": 1.10}, "on": true}"#,
        ),
        (Toml, "on = true\n[db]\nhosts = ['a', 'b']\nv = 1.10\n"),
    ] {
        let tree = tree(format, text);
        assert_eq!(
            flat(&tree, false),
            ["db.hosts[0]=a", "db.hosts[1]=b", "db.v=1.10", "on=true"]
        );
        assert_eq!(
            flat(&tree, true),
            [r#"db.hosts=["a","b"]"#, "db.v=1.10", "on=true"]
        );
    }
    let properties = tree(
        Properties,
        "# c\r\na = 1\r\na.b:x\\\r\n  y\\u00e9\r\nk\\ ey 007\nempty\n",
    );
    assert_eq!(
        flat(&properties, true),
        ["a=1", "a.b=\"xyé\"", "empty=\"\"", "k ey=\"007\""]
    );
    assert_eq!(flat(&tree(Text, "a: [\n"), false), ["content=a: [\n"]);
    let merged = tree(Yaml, "base: &b {x: 1, y: 2}\nown:\n  <<: *b\n  y: ~\n");
    assert_eq!(
        flat(&merged, false),
        ["base.x=1", "base.y=2", "own.x=1", "own.y="]
    );
}

#[test]
fn an_heir_replaces_a_value_or_a_list_in_any_spelling() {
    for (format, parent, heir, expected) in [
        (Yaml, "a.b: 1", "a: {b: 2}", r#"{"a":{"b":2}}"#),
        (Yaml, "a: {b: [1, 2]}", "a.b: [3]", r#"{"a.b":[3]}"#),
        (
            Properties,
            "l[0].x=1\nl[1].x=2\nm[k]=3",
            "l[0].y=4\nm[j]=5",
            r#"{"l[0].y":4,"m[j]":5,"m[k]":3}"#,
        ),
    ] {
        let mut merged = tree(format, parent);
        merged.merge(parse(format, heir, 1).unwrap());
        assert_eq!(serde_json::to_string(&merged).unwrap(), expected);
    }
}

#[test]
fn digits_after_a_zero_stay_a_string() {
    let tree = tree(Yaml, "zip: 01234\nzero: 0");
    assert_eq!(flat(&tree, true), ["zero=0", r#"zip="01234""#]);
}

#[test]
fn a_mistake_has_its_line() {
    let aliases = (1..40).map(|n| format!("a{n}: &a{n} [*a{0}, *a{0}]\n", n - 1));
    let bomb = format!("a0: &a0 x\n{}", String::from_iter(aliases));
    for (format, text, expected) in [
        (Yaml, "a: 1\nb: [\n", "line 3: "),
        (
            Yaml,
            "a: 1\nb: 2\na: 3\n",
            "line 3: a: this key is given twice",
        ),
        (Yaml, "a: 1\n---\nb: 2\n", "line 3: a second YAML document"),
        (Yaml, "v: @project.version@\n", "put the value in quotes"),
        (Yaml, "limit 10\n", "line 1: expected keys"),
        (Yaml, &bomb, "stand for more than 16 MiB"),
        (
            Json,
            "{\n\"a\": 1,\n\"a\": 2}",
            "line 3: a: this key is given twice",
        ),
        (Json, "{\n\"a\": 7x}", "line 2: expected"),
        (Json, "{\n\"a\":\n1e999}", "line 3: number out of range"),
        (
            Json,
            &("[".repeat(9_999) + &"]".repeat(9_999)),
            "nested more than 64",
        ),
        (Toml, "a = 1\nb = 7x\n", "line 2: "),
        (Properties, "a=1\nb=\\u12\n", "line 2: b: "),
    ] {
        let problem = parse(format, text, 0).unwrap_err().to_string();
        assert!(problem.contains(expected), "{problem}");
    }
    let twice = values(&tree(Yaml, "a.b: 1\na:\n  b: 2\n"), false).unwrap_err();
    assert_eq!(
        twice.to_string(),
        "line 1: a.b: line 3 has the same key in another spelling"
    );
}

#[test]
fn a_later_document_overrides_values_and_lists_but_not_whole_maps() {
    let mut merged = tree(Yaml, "db: {host: a, pool: 4}\nlist: [1, 2]\nx.y: old\n");
    merged.merge(parse(Yaml, "db: {pool: 8}\nlist: [3]\nx: {y: new}\n", 1).unwrap());
    assert_eq!(
        flat(&merged, false),
        ["db.host=a", "db.pool=8", "list[0]=3", "x.y=new"]
    );
}

#[test]
fn a_schema_names_the_line_and_the_field() {
    let schema = r##"{"required": ["name"], "additionalProperties": false, "$defs": {"n": {"type": "integer"}},
        "properties": {"name": {"type": "string"}, "limit": {"$ref": "#/$defs/n"},
                       "db": {"properties": {"ports": {"items": {"maximum": 9}}}}}}"##;
    let schema = Schema::new(schema).unwrap();
    let check = |format, text| {
        Vec::from_iter(
            schema
                .check(format, &tree(format, text))
                .iter()
                .map(Problem::to_string),
        )
    };
    assert_eq!(
        check(Yaml, "limit: 7x\ndb:\n  ports:\n  - 1\n  - 10\ntypo: 1\n"),
        [
            "missing properties 'name'",
            "line 1: limit: want integer, but got string",
            "line 5: db.ports[1]: must be <=9, but got 10",
            "line 6: additionalProperties 'typo' not allowed"
        ]
    );
    assert!(check(Properties, "name=123\nlimit=7").is_empty());
    assert_eq!(
        check(Properties, "name=123\nlimit=7x"),
        ["line 2: limit: want integer, but got string"]
    );
}

#[test]
fn a_schema_reads_no_file_and_has_a_bounded_cost() {
    let doubling = (1..40).map(|n| {
        format!(
            r##", "d{n}": {{"allOf": [{{"$ref": "#/$defs/d{0}"}}, {{"$ref": "#/$defs/d{0}"}}]}}"##,
            n - 1
        )
    });
    let doubling = format!(
        r#"{{"$defs": {{"d0": {{}}{}}}}}"#,
        String::from_iter(doubling)
    );
    let file = concat!(
        "file://",
        env!("CARGO_MANIFEST_DIR"),
        "/../../core/policy/policy.schema.json"
    );
    for (text, expected) in [
        (
            &*format!(r#"{{"$ref": "{file}"}}"#),
            "must point into the schema",
        ),
        (&format!(r#"{{"$schema": "{file}"}}"#), "unsupported"),
        (r##"{"items": {"$ref": "#"}}"##, "recursive"),
        (&doubling, "more than 5000"),
        ("type: numbr", "type"),
    ] {
        let why = Schema::new(text).err().unwrap();
        assert!(why.contains(expected), "{why}");
    }
}

#[test]
fn a_message_that_escapes_a_secret_still_quotes_it() {
    let is_quoted = |message| secrets::is_quoted(message, ["p\"Assword'1", "abc"]);
    assert!(is_quoted(r#"bad value "p\"assword\'1""#) && is_quoted("got ABC"));
    assert!(!is_quoted("min is above max"));
}

proptest! {
    #[test]
    fn a_secret_of_any_text_is_read_back_from_the_rendered_document(secret in "(?s).{1,20}|[ -~]{1,20}") {
        for (format, text) in [
            (Yaml, "a:\n  b: x${secret:s}\nc: [1.10, {d: yes}, [], ~]\n'e: f': {}\n"),
            (Json, r#"{"a": {"b": "x${secret:s}"}, "c": [1.10, {"d": null}]}"#),
            (Toml, "c = [1.10, {d = 2020-01-02}]\n[a]\nb = 'x${secret:s}'\n['e f']\n"),
            (Properties, "a.b=x${secret:s}\nc\\ d=\\ 1\n"),
        ] {
            let mut filled = tree(format, text);
            prop_assert_eq!(Vec::from_iter(secrets::names(filled.clone()).unwrap().into_keys()), ["s"]);
            secrets::fill(&mut filled, &BTreeMap::from([("s", secret.clone())]));
            let entries = values(&filled, false).unwrap().entries;
            prop_assert_eq!(&entries[0].value, &format!("x{secret}"));
            prop_assert_eq!(entries.iter().filter(|one| one.is_secret).count(), 1);
            prop_assert_eq!(flat(&tree(format, &render(format, &filled)), true), flat(&filled, true));
        }
    }

    #[test]
    fn no_text_makes_a_parser_panic(text in r#"[a1 :=\-\[\]{}"'&*<#\\u,.!|>é\n\r\t]{0,40}"#) {
        for format in [Yaml, Json, Toml, Properties] {
            drop(parse(format, &text, 0).map(|tree| (values(&tree, true), render(format, &tree))));
        }
    }

    #[test]
    fn a_step_chooses_its_share_and_keeps_the_earlier_ones(hosts in prop::collection::vec(0..20_u8, 2..40)) {
        let document = ServiceKey::new("", "a").unwrap();
        let listeners = Vec::from_iter(hosts.iter().enumerate().map(|(id, host)| {
            let listener = ConfigListener { id: id.to_string(), host: host.to_string(), ..Default::default() };
            ConfigListenerState { bucket: selection::bucket(&document, &listener), ..Default::default() }
        }));
        let mut release = ConfigRelease::default();
        for percent in [1, 30, 99] {
            let before = release.cut;
            selection::choose(&mut release, Some(percent), &listeners);
            let exact = (hosts.len() as f64 * f64::from(percent) / 100.0).round() as usize;
            prop_assert_eq!(release.expected_canary as usize, exact.clamp(1, hosts.len() - 1));
            prop_assert!(release.cut >= before);
        }
    }
}
