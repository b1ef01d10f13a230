use proptest::prelude::*;
use serde_json::json;

use super::Filter;

fn result(filter: &str) -> Result<bool, String> {
    Filter::parse(filter)?.matches(&json!({
        "Node": {"Node": "web-1", "Meta": null},
        "Service": {"Port": 80, "Tags": ["v1", "notes"], "Meta": {"env": "prod", "a-b": "1.5"}, "EnableTagOverride": false},
        "Checks": [{"Status": "passing"}, {"Status": "warning"}],
    }))
}

#[test]
fn operators_have_consuls_meaning() {
    for (filter, expected) in [
        ("", true),
        (
            "Service.Port==80 and Service.EnableTagOverride != true",
            true,
        ),
        ("notes in Service.Tags and v not in Service.Tags", true),
        ("env in Service.Meta and Node.Node contains `b-`", true),
        (r#"Service.Meta["a-b"] == 1.5"#, true),
        (r#"Node.Node matches "^[\\w]{1,63}-\\d$""#, true),
        ("Node.Node not matches web", false),
        ("Node.Meta is empty and Service.Tags is not empty", true),
        ("Node.Meta.rack == ``", false),
        (
            "Service.Meta.rack != a and Service.Meta.rack matches a",
            true,
        ),
        ("Checks.Status != passing", true),
        ("not Checks.Status == passing", false),
        (
            "Service.Kind == `` and Service.Connect.Native == false",
            true,
        ),
        (
            "Service.Port == 80 or Service.Port == 1 and Service.Port == 2",
            true,
        ),
        (
            "(Service.Port == 80 or Service.Port == 1) and Service.Port == 2",
            false,
        ),
    ] {
        assert_eq!(result(filter), Ok(expected), "{filter}");
    }
}

#[test]
fn mistakes_and_excesses_are_named() {
    for (filter, expected) in [
        (
            "Service.Port == 80 or Service.Prot == 1",
            "\"Service.Prot\" is not valid",
        ),
        ("Service.Port == http", "whole number"),
        ("Service.Tags == v1", "this operator"),
        ("Service.Port = 80", "expected =="),
        ("Node.Node == web-1", "before \"-1\""),
        ("(Node.Node == a", "expected ')'"),
        ("Node.Node == \"a", "between double quotes"),
        ("Node.Node matches `(a{999}){999}`", "too large"),
        (&["Node.Node matches a"; 9].join(" or "), "8 patterns"),
        (&"not (".repeat(17), "32 deep"),
        (&["a"; 17].join("."), "16 parts"),
        (&"a".repeat(4097), "4096 bytes"),
    ] {
        let error = result(filter).unwrap_err();
        assert!(error.contains(expected), "{filter}: {error}");
    }
}

proptest! {
    #[test]
    fn not_inverts_any_valid_filter(filter in r#"(not )?(Checks\.Status|Node\.Meta\.a|Service\.Tags) (==|!=|contains|not matches) (passing|v1|`é`|["`é\\(]{1,4})"#) {
        prop_assert_eq!(result(&format!("not ({filter})")).ok(), result(&filter).ok().map(|holds| !holds));
    }
}
