//! Request headers and verified callers: their spellings and their effect.

use expect_test::expect;
use quorate_balance::Moment;
use quorate_types::{Instance, ServiceKey};

use super::*;
use crate::router::{Origin, Preview};
use crate::{Admitter, Attribute, Call};

const HEADERS: &str = r#"
service: shop/orders
subsets: {stable: version=1, canary: version=2}
routes:
  - {name: beta, match: {method: GET, headers: {X-Group: [beta, " alpha"]}}, to: {subset: canary}}
  - {name: main, to: [{subset: canary, weight: 1}, {subset: stable, weight: 1}], sticky: headers.X-User}
callers: {allow: [web], verified: true}
limits:
  - {name: keys, rate: 1/min, per: headers.X-Api-Key}
  - {name: free, rate: 1/min, match: {headers: {x-plan: free}}}
  - {name: total, rate: 100/s}
propagate_headers: [X-Tenant, x-group, x-tenant]
"#;

fn effective(text: &str) -> Effective {
    let document = Document::validate(text, "shop", |_| None).unwrap();
    Effective::new(None, Some(&document)).unwrap()
}

fn policy() -> Policy {
    Policy::from_json(&effective(HEADERS).to_json()).unwrap()
}

#[test]
fn a_policy_lists_the_headers_that_it_reads() {
    let names = policy().headers;
    assert_eq!(names.routes, ["x-group", "x-user"]);
    assert_eq!(names.limits, ["x-api-key", "x-plan"]);
    assert_eq!(names.propagated, ["x-group", "x-tenant"]);
}

#[test]
fn a_value_outside_ascii_matches_as_it_is_and_as_adapters_spell_it() {
    let document = effective("{service: a, routes: [{name: r, match: {headers: {user: José}}}]}");
    for (value, expected) in [("José", true), ("Jos%C3%A9", true), ("Jose", false)] {
        let headers = [("user", value)];
        let route = document.policy().route_of(&Call::new().headers(&headers));
        assert_eq!(route.is_some(), expected, "{value}");
    }
}

#[test]
fn routes_and_sticky_splits_read_headers_and_not_labels_of_that_name() {
    let policy = policy();
    let route = |call: Call<'_>| policy.route_of(&call.method("GET")).unwrap().name.clone();
    assert_eq!(
        &*route(Call::new().headers(&[("X-GROUP", "alpha ")])),
        "beta"
    );
    assert_eq!(&*route(Call::new().headers(&[("x-group", "Beta")])), "main");
    assert_eq!(&*route(Call::new().labels(&[("x-group", "beta")])), "main");

    let instances = ["1", "2"].map(|version| {
        let mut instance = Instance::new(format!("10.0.0.{version}:80"));
        (instance.id, instance.version) = (version.into(), version.into());
        instance
    });
    let service = ServiceKey::new("shop", "orders").unwrap();
    let preview = Preview::new(&service, &policy, Origin::default(), &instances, &[]);
    let subsets = |call: Call<'_>| preview.explain(&call).destinations.len();
    assert_eq!(subsets(Call::new().headers(&[("x-user", "42")])), 1);
    assert_eq!(subsets(Call::new().labels(&[("x-user", "42")])), 2);
}

#[test]
fn limits_read_headers() {
    let admitter = Admitter::default();
    admitter.set_policy(&policy());
    let admits = |key, plan| {
        let headers = [("x-api-key", key), ("x-plan", plan)];
        let call = Call::new().caller("shop/web").verified(true);
        admitter
            .admit(&call.headers(&headers), Moment::default())
            .is_ok()
    };
    let calls = [
        ("a", ""),
        ("a", ""),
        ("b", "free"),
        ("c", "free"),
        ("c", "paid"),
    ];
    let admitted = calls.map(|(key, plan)| admits(key, plan));
    assert_eq!(admitted, [true, false, true, false, true]);
}

#[test]
fn verified_denies_a_caller_that_only_states_its_name() {
    let callers = policy().callers;
    let permits =
        |name, verified| callers.permits_call(&Call::new().caller(name).verified(verified));
    assert!(permits("shop/web", true));
    assert!(!permits("shop/web", false) && !permits("shop/other", true));
    let anyone = effective("{service: a, callers: {verified: true}}");
    let anyone = &anyone.policy().callers;
    assert!(anyone.has_rules() && !anyone.permits_call(&Call::new().verified(true)));
}

#[test]
fn credentials_and_hop_by_hop_headers_are_never_propagated() {
    for name in [
        "Authorization",
        " proxy-AUTHORIZATION",
        "proxy_authorization",
        "Cookie",
        "Set-Cookie",
        "Connection",
        "Transfer-Encoding",
        "TE",
        "Upgrade",
        "Host",
        "Content-Length",
        "quorate-caller",
        "x-a,authorization",
    ] {
        let json = json!({"service": "a", "propagate_headers": [name]}).to_string();
        assert!(Document::parse(&json, "shop").is_err(), "{name}");
        assert!(Document::from_json(&json).is_err(), "{name}");
        assert!(Policy::from_json(&json).is_err(), "{name}");
    }
}

#[test]
fn problems_with_headers_name_the_field_and_the_fix() {
    let text = "service: a
routes:
  - {name: a, match: {headers: {'x y': 1, X-A: 1, x-a: 2}}, sticky: 'headers.'}
  - {name: b, sticky: headers.x-a, sticky_header: x-b}
limits: {name: a, rate: 1/s, per: header.x-a}
propagate_headers: Cookie";
    let problems = Document::validate(text, "shop", |_| None).unwrap_err();
    expect![[r#"
        line 3: routes[0].match.headers.x y: invalid value "x y"; write a header name of 1 to 63 ASCII letters, digits, '.', '_' and '-'
        line 3: routes[0].match.headers.x-a: duplicate key; remove one of the two
        line 3: routes[0].sticky: invalid value ""; write a header name of 1 to 63 ASCII letters, digits, '.', '_' and '-'
        line 4: routes[1].sticky: the route also has "sticky_header"; remove one of the two
        line 5: limits[0].per: invalid value "header.x-a"; write caller, method, path, labels.KEY or headers.NAME
        line 6: propagate_headers[0]: invalid value "Cookie": credentials and cookies are never propagated; remove it from the list"#]].assert_eq(&problems.to_string());
}

#[test]
fn a_stored_sticky_label_that_looks_like_a_header_stays_a_label() {
    let stored = r#"{"service": "a", "routes": [{"name": "r", "sticky": "headers.user"}]}"#;
    let exported = Document::from_json(stored).unwrap().to_json();
    let label = Some(Attribute::Label("headers.user".into()));
    assert_eq!(Policy::from_json(stored).unwrap().routes[0].sticky, label);
    assert_eq!(effective(&exported).policy().routes[0].sticky, label);
}
