use std::collections::BTreeMap;

use proptest::prelude::*;
use quorate_proto::v1::ConfigFormat::{Json, Properties, Yaml};
use serde_json::json;

use super::*;
use crate::Stack;
use crate::tests::version;

fn violations(schema: &str, format: ConfigFormat, layers: &[&str]) -> Vec<String> {
    let versions = Vec::from_iter(layers.iter().map(|content| version(format, content)));
    let checked = Stack::unchecked(&versions)
        .check(Some(&Schema::new(schema, ConfigRules::OneParser).unwrap()));
    checked
        .err()
        .iter()
        .flatten()
        .map(Problem::to_string)
        .collect()
}

#[test]
fn a_schema_names_the_line_and_the_field() {
    let schema = r##"{"required": ["name"], "additionalProperties": false, "$defs": {"n": {"type": "integer"}},
        "properties": {"name": {"type": "string"}, "limit": {"$ref": "#/$defs/n"},
                       "db": {"properties": {"ports": {"items": {"maximum": 9}}}}}}"##;
    let check = |format, text| violations(schema, format, &[text]);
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
fn a_schema_sees_a_value_however_its_key_is_spelled() {
    let nested = "properties: {db: {required: [pool, host], properties: {pool: {maximum: 9}}}}";
    let flat = "{\"required\": [\"db.host\"], \"properties\": {\"db.pool\": {\"maximum\": 9}}}";
    for schema in [nested, flat] {
        for (format, layers) in [
            (Yaml, &["db: {host: a, pool: N}"][..]),
            (Yaml, &["db.host: a\ndb: {pool: N}"]),
            (Yaml, &["db: {host: a, pool: 1}", "db.pool: N"]),
            (Properties, &["db.host=a\ndb.pool=N"]),
        ] {
            let check = |pool| {
                let layers = Vec::from_iter(layers.iter().map(|one| one.replace('N', pool)));
                violations(
                    schema,
                    format,
                    &Vec::from_iter(layers.iter().map(String::as_str)),
                )
            };
            assert_eq!(check("9"), [""; 0], "{schema} {layers:?}");
            assert!(
                check("10")
                    .concat()
                    .ends_with("db.pool: must be <=9, but got 10"),
                "{schema} {layers:?}"
            );
        }
    }
    let free = "properties:\n  hosts: {additionalProperties: {properties: {port: {maximum: 9}}, required: [port]}}\n  \
        levels: {additionalProperties: {type: string}}\n  list: {items: {required: [id]}}";
    assert!(
        violations(
            free,
            Yaml,
            &["hosts: {a.example.com: {port: 1}}\nlevels: {com.shop: INFO}"]
        )
        .is_empty()
    );
    assert_eq!(
        violations(
            free,
            Properties,
            &["hosts.a.com.port=10\nlist[0].id=1\nlist[1].di=2\nlevels.com.shop=1"]
        ),
        [
            "line 1: hosts.a.com.port: must be <=9, but got 10",
            "line 3: list[1]: missing properties 'id'"
        ]
    );
}

#[test]
fn each_profile_is_checked_and_may_supply_a_required_value() {
    let schema = "required: [url]\nproperties: {pool: {maximum: 9}}";
    let section =
        |profile, rest| format!("---\nspring.config.activate.on-profile: {profile}\n{rest}\n");
    let wrong = format!(
        "url: a\n{}{}",
        section("dev", "pool: 10"),
        section("prod", "pool: 1")
    );
    assert_eq!(
        violations(schema, Yaml, &[&wrong]),
        ["line 4: pool: must be <=9, but got 10 (with the profiles dev)"]
    );
    assert_eq!(
        violations(schema, Yaml, &[&section("dev", "pool: 1")]),
        ["missing properties 'url'"]
    );

    let (schema, partial) = (
        Schema::new(schema, ConfigRules::OneParser).unwrap(),
        version(Yaml, &section("dev", "url: a")),
    );
    let stack = Stack::unchecked([&partial]);
    let warnings = stack.check(Some(&schema)).unwrap();
    assert!(
        warnings[0]
            .to_string()
            .ends_with("a reader without profiles gets no values")
    );
    let admits = |name| {
        stack
            .admit(&crate::Profiles::new(&[name]).unwrap(), &schema)
            .is_ok()
    };
    assert_eq!(["dev", "prod", ""].map(admits), [true, false, false]);
}

#[test]
fn a_schema_reads_no_file_and_has_a_bounded_cost() {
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
        ("type: numbr", "type"),
        ("properties: {a: {pattern: '('}}", "at #/properties/a: "),
        (r"pattern: '\p{Unknown}'", "not valid regex"),
        ("pattern: '(a{999}){999}'", "too large"),
        ("// c\n{\n\"type\": \"object\"}", "line 1: a comment"),
        ("allOf: [1]", "allOf/0 must be an object"),
    ] {
        let why = Schema::new(text, ConfigRules::OneParser).err().unwrap();
        assert!(why.contains(expected), "{why}");
    }
    let doubling = (1..40).map(|n| {
        format!(
            "  d{n}: {{allOf: [$ref: '#/$defs/d{0}', $ref: '#/$defs/d{0}']}}\n",
            n - 1
        )
    });
    let doubling = format!(
        "$ref: '#/$defs/d39'\n$defs:\n  d0: {{}}\n{}",
        String::from_iter(doubling)
    );
    for schema in [&doubling, "$ref: '#'"] {
        assert!(violations(schema, Yaml, &["a: 1"])[0].contains("too many steps"));
    }
}

#[test]
fn a_recursive_schema_checks_every_level() {
    let kinds = (0..8)
        .map(|n| json!({"properties": {"below": {"items": {"$ref": "#"}}, "kind": {"const": n}}}));
    let schema = json!({"oneOf": Vec::from_iter(kinds)}).to_string();
    let check = |last| {
        let tree = (0..30).fold(
            json!({"kind": last}),
            |below, _| json!({"below": [below], "kind": 7}),
        );
        violations(&schema, Json, &[&tree.to_string()])
    };
    assert_eq!(
        (check(3), check(8)),
        (vec![], vec!["oneOf failed, none matched".to_owned()])
    );
}

#[test]
fn a_pattern_matches_what_it_does_in_boon() {
    let mut ours = patterns::Patterns::default();
    for pattern in [
        r"^\d\D$",
        r"^[\w.-]+$",
        r"[^\W]",
        r"\s",
        r"^\S+$",
        r"\\d",
        r"\cJ",
        r"\p{Lu}\b",
    ] {
        let mut all = Schemas::new();
        let index = compile(&mut all, 0, json!({"pattern": pattern})).unwrap();
        for text in ["1a", "٣a", "É", "a.b-", "\\d", "\n", "\u{a0}", "\u{85}", ""].map(Value::from)
        {
            let expected = all.validate(&text, index).is_ok();
            assert_eq!(
                ours.matches(pattern, &text),
                Ok(expected),
                "{pattern} on {text}"
            );
        }
    }
}

fn any_value() -> impl Strategy<Value = Value> {
    let scalars = prop::sample::select(vec![
        json!(null),
        json!(1),
        json!(2.5),
        json!(7),
        json!("a"),
        json!("bc"),
    ]);
    scalars.prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::btree_map("[abc]", inner, 0..4).prop_map(Value::from_iter),
        ]
    })
}

fn any_schema() -> impl Strategy<Value = Value> {
    let leaves = json!([
        {}, {"type": "object"}, {"type": ["array", "integer"]}, {"maximum": 2}, {"enum": [1, "a", []]}, {"pattern": "^a"},
        {"required": ["a"]}, {"minItems": 2}, {"uniqueItems": true}, {"dependencies": {"a": ["b"]}}, {"const": 7},
        {"additionalProperties": false}, {"properties": {"c": {"$ref": "#"}}}, {"not": {}},
    ]);
    let leaves = prop::sample::select(leaves.as_array().unwrap().clone());
    leaves.prop_recursive(3, 24, 4, |inner| {
        let keyword = (0..19_usize, inner.clone(), inner).prop_map(|(choice, a, b)| match choice {
            0..3 => json!({["allOf", "anyOf", "oneOf"][choice]: [a, b]}),
            3 => json!({"properties": {"a": a, "b": b}}),
            4 => json!({"patternProperties": {"[ab]": a, "b": b}}),
            5 => json!({"if": a, "then": b}),
            6 => json!({"if": a, "else": b}),
            7 => json!({"dependencies": {"a": a}, "dependentSchemas": {"b": b}}),
            8 => json!({"prefixItems": [a], "items": b}),
            9 => json!({"items": [a], "additionalItems": b}),
            10 => json!({"contains": a, "maxContains": 1}),
            11 => json!({"contains": a, "minContains": 2}),
            12 => {
                json!({"unevaluatedProperties": false, "unevaluatedItems": false, "anyOf": [a, b]})
            }
            _ => {
                let keywords = [
                    "not",
                    "items",
                    "additionalProperties",
                    "propertyNames",
                    "unevaluatedProperties",
                    "unevaluatedItems",
                ];
                json!({keywords[choice - 13]: a})
            }
        });
        let fields = |one: Value| one.as_object().unwrap().clone();
        prop::collection::vec(keyword, 1..4)
            .prop_map(move |all| all.into_iter().flat_map(fields).collect())
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn the_verdict_is_that_of_boon_on_the_whole_schema(
        mut schema in any_schema(),
        draft in prop::sample::select(&["draft-04/schema", "draft-07/schema", "draft/2019-09/schema", "draft/2020-12/schema"][..]),
        values in prop::collection::vec(any_value(), 12),
    ) {
        schema["$schema"] = format!("https://json-schema.org/{draft}").into();
        schema["x-enforce-secrets"] = true.into();
        let mut all = Schemas::new();
        let Ok(whole) = compile(&mut all, 0, schema.clone()) else {
            return Ok(());
        };
        let ours = Schema::new(&schema.to_string(), ConfigRules::OneParser).unwrap();
        for value in values.iter().filter(|one| one.is_object() || one.is_array()) {
            let version = version(Json, &value.to_string());
            let is_valid = Stack::unchecked([&version]).check(Some(&ours)).is_ok();
            prop_assert_eq!(is_valid, all.validate(value, whole).is_ok(), "{} on {}", schema, value);

            // The same with a secret in the place of each last value "a". Withholding it rejects nothing valid.
            let content = value.to_string().replace(r#""a"}"#, r#""${secret:s}"}"#).replace(r#""a"]"#, r#""${secret:s}"]"#);
            let with_secret = crate::tests::version(Json, &content);
            let passes = |secret: &str| {
                let secrets = [BTreeMap::from([("s", secret.to_owned())])];
                Stack::unchecked([&with_secret]).with_secrets(&secrets).check(Some(&ours)).is_ok()
            };
            if content.contains('$') {
                prop_assert_eq!(passes("a"), is_valid, "{} on {}", schema, content);
                let passes_withheld = passes("${secret:s}");
                prop_assert!(passes_withheld || !is_valid, "{} on {}", schema, content);
            }
        }
    }
}
