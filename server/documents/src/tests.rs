use std::collections::BTreeMap;

use proptest::prelude::*;
use quorate_proto::v1::ConfigFormat::{self, Json, Properties, Text, Toml, Yaml};
use quorate_proto::v1::{ConfigBody, ConfigDrift, ConfigRules, ConfigVersion};

use super::*;

pub(crate) fn version(format: ConfigFormat, content: &str) -> ConfigVersion {
    ConfigVersion {
        number: 1,
        format: format.into(),
        rules: ConfigRules::OneParser.into(),
        body: Some(ConfigBody {
            content: content.to_owned(),
            ..Default::default()
        }),
        ..Default::default()
    }
}

fn legacy(format: ConfigFormat, content: &str) -> ConfigVersion {
    ConfigVersion {
        rules: ConfigRules::Legacy.into(),
        ..version(format, content)
    }
}

fn profiles(list: &str) -> Profiles {
    Profiles::new(&[list]).unwrap()
}

fn read(stack: &Stack<'_>, list: &str, as_json: bool) -> Vec<String> {
    let entries = stack.values(&profiles(list), as_json).unwrap().entries;
    entries
        .iter()
        .map(|one| format!("{}={}", one.key, one.value))
        .collect()
}

fn flat(version: &ConfigVersion, as_json: bool) -> Vec<String> {
    read(&Stack::unchecked([version]), "", as_json)
}

/// The file that a reader without profiles gets, with this value of the secret `s`.
fn file(versions: &[ConfigVersion], secret: &str) -> String {
    let secrets = vec![BTreeMap::from([("s", secret.to_owned())]); versions.len()];
    let stack = Stack::unchecked(versions).with_secrets(&secrets);
    stack.text(&Profiles::default()).unwrap()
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
        let tree = version(format, text);
        assert_eq!(
            flat(&tree, false),
            ["db.hosts[0]=a", "db.hosts[1]=b", "db.v=1.10", "on=true"]
        );
        assert_eq!(
            flat(&tree, true),
            [r#"db.hosts=["a","b"]"#, "db.v=1.10", "on=true"]
        );
    }
    let properties = version(
        Properties,
        "# c\r\na = 1\r\na.b:x\\\r\n  y\\u00e9\r\nk\\ ey 007\nempty\n",
    );
    assert_eq!(
        flat(&properties, true),
        ["a=1", "a.b=\"xyé\"", "empty=\"\"", "k ey=\"007\""]
    );
    assert_eq!(flat(&version(Text, "a: [\n"), false), ["content=a: [\n"]);
    let merged = version(Yaml, "base: &b {x: 1, y: 2}\nown:\n  <<: *b\n  y: ~\n");
    assert_eq!(
        flat(&merged, false),
        ["base.x=1", "base.y=2", "own.x=1", "own.y="]
    );
}

#[test]
fn an_heir_replaces_the_keys_that_it_sets_and_no_others() {
    for (format, parent, heir, expected) in [
        (Yaml, "a.b: 1", "a: {b: 2}", "a.b=2"),
        (Yaml, "a: {b: [1, 2], c: 4}", "a.b: [3]", "a.b[0]=3 a.c=4"),
        (
            Yaml,
            "a: {b: 1}\nc.d: 2\ne: {f: 3}",
            "a:\nc: ~\ne: {}",
            "a.b=1 c.d=2 e.f=3",
        ),
        (Yaml, "a: 1\nb: [1]\nc:", "a:\nb:\nc.d: 1", "a= b= c.d=1"),
        (
            Yaml,
            "q: {'[1.2]': a, '[b]': b}",
            "q: {'[1.3]': c}\nq[b]: d",
            "q.[1.2]=a q.[1.3]=c q[b]=d",
        ),
        (
            Yaml,
            "a: {b: 1}\nc: 2",
            "a: 3\nc: {d: 4}",
            "a=3 a.b=1 c=2 c.d=4",
        ),
        (Yaml, "a: {b: 1}\n---\na: 2", "a: {b: 3}", "a=2 a.b=3"),
        (
            Properties,
            "l[0].x=1\nl[1].x=2\nm[k]=3",
            "l[0].y=4\nm[j]=5",
            "l[0].y=4 m[j]=5 m[k]=3",
        ),
        (
            Properties,
            "page[404]=a\nl[0]=1",
            "page[500]=b\nl=2,3",
            "l=2,3 page[404]=a page[500]=b",
        ),
        (Yaml, "p: {80: a, b: b}", "p: {'[80]': c}", "p.[80]=c p.b=b"),
        (Json, r#"{"a": {"b": 1}}"#, r#"{"a": null}"#, "a.b=1"),
    ] {
        let versions = [version(format, parent), version(format, heir)];
        assert_eq!(
            read(&Stack::unchecked(&versions), "", false).join(" "),
            expected
        );
    }
    let versions = [
        version(Yaml, "max-size: 1\ntls: off"),
        version(Yaml, "maxSize: 2\ntls: {key: a}"),
    ];
    let warnings = Stack::unchecked(&versions).check(None).unwrap();
    assert!(
        warnings[0]
            .to_string()
            .starts_with("line 1: maxSize: this does not override max-size")
    );
    assert!(
        warnings[1]
            .to_string()
            .starts_with("line 2: tls: only one of this key")
    );
}

#[test]
fn a_reader_gets_the_sections_of_its_profiles() {
    let yaml = "a: 0\n---\nspring.config.activate.on-profile: dev, test\na: 1\n---\nspring: {profiles: [prod]}\na: 2\n\
        ---\nspring.config: {activate.onProfile: prod & !(eu | us)}\na: 3\n---\nspring.profiles: default\na: 4\n\
        ---\nspring.config.activate: {on-cloud-platform: kubernetes, on-profile: dev}\na: 5\n---\nspring.profiles: a & b | c\na: 6";
    let yaml = version(Yaml, yaml);
    let stack = Stack::unchecked([&yaml]);
    let readers = ["x", "test", "eu, prod", "prod", "", "dev,cloud:kubernetes"];
    for (value, list) in readers.iter().enumerate() {
        assert_eq!(read(&stack, list, false), [format!("a={value}")]);
    }
    assert_eq!(read(&stack, "cloud:kubernetes", false), ["a=4"]);
    assert!(
        stack.check(None).unwrap()[0]
            .to_string()
            .contains("no reader gets the section for a & b | c")
    );
    assert_eq!(stack.text(&profiles("test")).unwrap(), "a: 1\n");
    assert_eq!(
        stack.text(&profiles("")).unwrap(),
        yaml.body.as_ref().unwrap().content
    );

    let on = "spring.config.activate.on-profile=prod\na=2";
    for (separator, expected) in [
        ("#---", &["a=1"][..]),
        ("!--- ", &["a=1"]),
        ("#\n#---", &[]),
        (" #---", &[]),
    ] {
        assert_eq!(
            flat(
                &version(Properties, &format!("a=1\r\n{separator}\r\n{on}")),
                false
            ),
            expected
        );
    }
    // A program that is given no profiles may choose its own.
    let versions = [
        version(Properties, &format!("a=1\n#---\n{on}")),
        version(Properties, "b=3"),
    ];
    assert_eq!(file(&versions, ""), format!("a=1\n#---\n{on}\n#---\nb=3\n"));
}

#[test]
fn a_stored_version_keeps_its_values_and_tells_that_they_would_change() {
    for (format, layers, expected, drift) in [
        (
            Properties,
            &["a=1\n#---\nspring.profiles=prod\na=2"][..],
            "a=2 spring.profiles=prod",
            ConfigDrift::Values,
        ),
        (Yaml, &["a: {b: 1}", "a:"], "a=", ConfigDrift::Values),
        (
            Yaml,
            &["q: {'[1.2]': a}", "q: {'[1.3]': b}"],
            "q.[1.3]=b",
            ConfigDrift::Values,
        ),
        (Yaml, &["b: 1", "a: 2"], "a=2 b=1", ConfigDrift::Text),
        (Yaml, &["a: 1", "b: 2"], "a=1 b=2", ConfigDrift::None),
        (Yaml, &["b: 1\na: 2"], "a=2 b=1", ConfigDrift::None),
    ] {
        let versions = Vec::from_iter(layers.iter().map(|content| legacy(format, content)));
        let stack = Stack::stored(&versions);
        assert_eq!(
            (read(&stack, "prod", false).join(" "), stack.drift(false)),
            (expected.to_owned(), drift)
        );
    }
    let old = legacy(Yaml, "z: !T '${secret:s}'\n'no': 'a'");
    assert_eq!(Stack::stored([&old]).drift(true), ConfigDrift::Text);
    assert_eq!(file(&[old], "x"), "no: \"a\"\nz: \"x\"\n");
}

#[test]
fn a_secret_or_a_parent_changes_no_order_tag_or_quoting() {
    for (format, text) in [
        (
            Yaml,
            "\u{feff}#cloud-config\r\nü: &a !T <>  # why\r\nb: [*a, 'no']\r\n---\r\nc: <>\r\n",
        ),
        (Json, "{\"z\": <>,\n \"a\": [1.10, <>]}"),
        (Toml, "z = <> # why\n[a]\nb = <>\n"),
    ] {
        for written in ["\"x${secret:s}\"", "'x${secret:s}'", "x${secret:s}"] {
            if written.starts_with('"') || format == Yaml {
                let given = version(format, &text.replace("<>", written));
                assert_eq!(file(&[given], "1\""), text.replace("<>", "\"x1\\\"\""));
            }
        }
    }
    let block = version(Yaml, "# a\nkey: |\n  ${secret:s}\n  end\nb: 1 # c\n");
    assert_eq!(file(&[block], "x"), "# a\nkey: \"x\\nend\\n\"\nb: 1 # c\n");
    let properties = version(Properties, "# ü\r\nz : a\\\r\n  ${secret:s}\r\na=ü");
    assert_eq!(file(&[properties], "\\"), "# ü\r\nz : a\\\\\r\na=ü");

    let parent = "rules:\n  - !SHARDING\n    n: 'a'\n\"no\": !!str 1\naccess:\n  /admin/**: admin\n  /**: all\n";
    let versions = [
        version(Yaml, parent),
        version(Yaml, "access: {/api/**: user, /**: none}"),
    ];
    let expected = parent
        .replace("1\n", "\"1\"\n")
        .replace("/**: all", "/api/**: user\n  /**: none");
    assert_eq!(file(&versions, ""), expected);
}

#[test]
fn a_diff_has_the_values_that_the_content_does_not_show() {
    let base = version(Yaml, "a: 1\nb: 2\n---\nspring.profiles: prod\nb: 3");
    let (old, new) = (version(Yaml, "a: 4\nb: 5"), version(Yaml, "c: ${secret:s}"));
    let stacks = [Stack::stored([&base, &old]), Stack::stored([&base, &new])];
    let text = diff(&old, &new, Some(&stacks));
    assert_eq!(
        text.split("--- ").next().unwrap(),
        "value a: \"4\" -> \"1\"\nvalue b: \"5\" -> \"2\"\nvalue c: not set -> \"${secret:s}\"\n\
         value b (profiles prod): \"5\" -> \"3\"\n"
    );
    let alone = [Stack::stored([&old]), Stack::stored([&new])];
    assert!(diff(&old, &new, Some(&alone)).starts_with("--- "));
}

#[test]
fn digits_after_a_zero_stay_a_string() {
    let tree = version(Yaml, "zip: 01234\nzero: 0");
    assert_eq!(flat(&tree, true), ["zero=0", r#"zip="01234""#]);
}

#[test]
fn a_section_for_other_readers_than_it_seems_has_a_warning() {
    let condition = "spring.config.activate.on-profile";
    for (format, text, expected) in [
        (
            Properties,
            format!("a=1\n#---\n{condition}=\"prod\"\na=2"),
            "line 3: no reader gets",
        ),
        (
            Properties,
            format!("a=1\n#---\n# production\n{condition}=prod\nb=2"),
            "line 2: this separates no sections",
        ),
        (
            Yaml,
            "a: 1\n---\nspring.config:\n  active:\n    on-profile: prod".to_owned(),
            "line 5: spring.config.active.on-profile: this is no condition",
        ),
        (
            Properties,
            format!("a=1\n#---\n{condition}=prod\n# production\na=2"),
            "",
        ),
        (Yaml, "a.b: 1\na: {b: 1}".to_owned(), ""),
    ] {
        let version = version(format, &text);
        let warnings = Stack::unchecked([&version]).check(None).unwrap();
        let first = warnings
            .first()
            .map(ToString::to_string)
            .unwrap_or_default();
        assert!(
            first.starts_with(expected) && first.is_empty() == expected.is_empty(),
            "{text}: {first}"
        );
    }
}

#[test]
fn brackets_in_a_block_scalar_count_against_no_limit() {
    let json = r#"{"x":1,"y":2},"#.repeat(35_000);
    let yaml = version(
        Yaml,
        &format!("a: |-\n  {json}\nb:\n- >-\n  {json}\nc: [1]"),
    );
    let stack = Stack::unchecked([&yaml]);
    assert!(stack.check(None).unwrap().is_empty());
    let expected = [
        format!("a={json}"),
        format!("b[0]={json}"),
        "c[0]=1".to_owned(),
    ];
    assert!(read(&stack, "", false) == expected);
}

#[test]
fn a_mistake_has_its_line() {
    let aliases = (1..40).map(|n| format!("a{n}: &a{n} [*a{0}, *a{0}]\n", n - 1));
    let bomb = format!("a0: &a0 x\n{}", String::from_iter(aliases));
    for (format, text, expected) in [
        (Yaml, "a: 1\nb: [\n", "line 2: unclosed bracket"),
        (
            Yaml,
            "a: 1\nb: 2\na: 3\n",
            "line 3: a: this key is given twice",
        ),
        (
            Yaml,
            "a.b: 1\na:\n  b: 2\n",
            "line 3: a.b: line 1 has the same key in another spelling",
        ),
        (
            Yaml,
            &format!("[[{}]]", "1,".repeat(400_000)),
            "at most 10000 values",
        ),
        (
            Toml,
            &format!("a{} = 1", ".a".repeat(60_000)),
            "at most 10000 values",
        ),
        (Yaml, "v: @project.version@\n", "put the value in quotes"),
        (Yaml, "limit 10\n", "line 1: expected keys"),
        (Yaml, &bomb, "at most 10000 values"),
        (
            Json,
            "{\n\"a\": 1,\n\"a\": 2}",
            "line 3: a: this key is given twice",
        ),
        (Json, "\u{feff}// c\r\n{}", "line 1: a comment"),
        (Json, "{\r\n\"é\": \"//\" /* c */}", "line 2: a comment"),
        (Json, "{}\n// c", "line 2: a comment"),
        (Json, "{\"a\": [1,\n]}", "line 2: a trailing comma"),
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
        let problems = Stack::unchecked([&version(format, text)]).check(None);
        let problem = problems.unwrap_err()[0].to_string();
        assert!(problem.contains(expected), "{problem}");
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
            let given = version(format, text);
            prop_assert_eq!(Vec::from_iter(secrets::names(&given).unwrap().into_keys()), ["s"]);
            let empty = version(format, if format == Json { "{}" } else { "" });
            for versions in [vec![given.clone()], vec![legacy(format, text)], vec![empty, given]] {
                let secrets = vec![BTreeMap::from([("s", secret.clone())]); 2];
                let stack = Stack::unchecked(&versions).with_secrets(&secrets);
                let entries = stack.values(&Profiles::default(), false).unwrap().entries;
                prop_assert_eq!(&entries[0].value, &format!("x{secret}"));
                prop_assert_eq!(entries.iter().filter(|one| one.is_secret).count(), 1);
                prop_assert_eq!(flat(&version(format, &file(&versions, &secret)), true), read(&stack, "", true));
            }
        }
    }

    #[test]
    fn no_text_makes_a_parser_panic(text in r#"([a1 :=\-\[\]{}"'&*<#\\u,.!|>é\n\r\t]|\$\{secret:s\}|\n#?---\n){0,40}"#) {
        let secrets = [BTreeMap::from([("s", "é".to_owned())])];
        for format in [Yaml, Json, Toml, Properties] {
            let version = version(format, &text);
            drop(Stack::unchecked([&version]).with_secrets(&secrets).text(&Profiles::default()));
            drop(Stack::unchecked([&version, &version]).check(None));
        }
    }
}
