//! Bodies, query strings and paths as other languages write them.

use super::*;

const INSTANCE: &str = "/v1/services/web/instances/h:1";

#[tokio::test]
async fn spellings_of_a_body_register_the_same_instance() {
    let routes = door(&registry(), &[]);
    let plain = r#"{"weight": 3, "version": "1.10", "status": "draining", "ttl_ms": 90000,
                    "metadata": {"port": "8080", "tls": "true"}}"#;
    let revision = put(&routes, INSTANCE, plain).await["revision"].clone();
    for (from, to) in [
        ("3,", r#""3","#),
        ("3,", "3.0,"),
        (r#""1.10""#, "1.10"),
        ("draining", "DRAINING"),
        ("90000", "9e4"),
        ("90000", r#""1m30s""#),
        ("ttl_ms", "ttlMs"),
        (r#""ttl_ms": 90000"#, r#""TTL": "90s""#),
        (r#""ttl_ms": 90000"#, r#""ttl": 90000, "revision": 7"#),
        (r#""ttl_ms": 90000"#, r#""ttl": 90.0, "revision": 7"#),
        (
            r#""8080", "tls": "true""#,
            r#"8080, "tls": true, "none": null"#,
        ),
        (
            "{",
            "\u{feff}{\"zone\": null, \"address\": \"http://h:1/\", ",
        ),
    ] {
        let body = plain.replacen(from, to, 1);
        assert_ne!(body, plain);
        // Only an unchanged instance keeps its revision.
        assert_eq!(
            put(&routes, INSTANCE, &body).await["revision"],
            revision,
            "{body}"
        );
    }
    for empty in [" \n", "null", "[]", r#"{"metadata": []}"#] {
        assert_eq!(put(&routes, INSTANCE, empty).await["ttl_ms"], 10_000);
    }
}

#[tokio::test]
async fn an_error_names_the_field_and_the_cause() {
    let routes = door(&registry(), &[]);
    for (body, words) in [
        (r#"{"weight": 1.5}"#, "weight \"1.5\": expected"),
        (r#"{"weight": true}"#, "weight \"true\": expected"),
        (r#"{"zone": ["a"]}"#, "invalid zone"),
        (r#"{"metadata": "a=1"}"#, "invalid metadata"),
        (r#"{"metadata": {"a": {}}}"#, "invalid metadata.a"),
        (r#"{"ttl": 3600}"#, "ttl \"3600\": the unit is missing"),
        (r#"{"ttl": "1s", "ttl_ms": 2000}"#, "not both"),
        (r#"{"ttl_ms": 0.5}"#, "TTL must be"),
        (r#"{"weight": 1, "Weight": 2}"#, "duplicate field `weight`"),
        (r#"[{"weight": 1}]"#, "not an array"),
        (r#"[null, "h:1", 3]"#, "not an array"),
    ] {
        let (status, error) = ask(&routes, Method::PUT, INSTANCE, body).await;
        assert_eq!(status, StatusCode::BAD_REQUEST, "{body}");
        assert!(
            error["message"].as_str().unwrap().contains(words),
            "{error}"
        );
    }
    let (_, error) = ask(&routes, Method::GET, "/v1/services/web?index=0&wait=10", "").await;
    let message = error["message"].as_str().unwrap();
    assert!(
        message.contains("wait") && message.contains("10s"),
        "{message}"
    );
}

#[tokio::test]
async fn paths_and_queries_have_several_spellings() {
    let routes = door(&registry(), &[]);
    put(
        &routes,
        &format!("{INSTANCE}/?majority=False"),
        r#"{"version": 2}"#,
    )
    .await;
    let listed = get(&routes, "/v1/services/?limit=1,000").await;
    assert_eq!(listed["services"][0]["name"], "web");
    for query in ["index=0&wait=1m30s", "wait=", "select=version==2"] {
        let service = get(&routes, &format!("/v1/services/web/?{query}")).await;
        assert_eq!(service["instances"][0]["id"], "h:1", "{query}");
    }
}
