//! `openapi.json` is true: every operation in it is tried as described, and what comes back is what it says.

use serde_json::Map;

use super::*;

type Object = Map<String, Value>;

fn object(value: &Value) -> &Object {
    value
        .as_object()
        .unwrap_or_else(|| panic!("no object: {value}"))
}

/// Why a value is not what a schema says: the part of JSON Schema that the document uses.
fn contradiction(reference: &Value, schema: &Value, value: &Value) -> Option<String> {
    object(schema).iter().find_map(|(keyword, rule)| {
        let holds = match keyword.as_str() {
            "$ref" => return contradiction(reference, resolve(reference, rule), value),
            "oneOf" => {
                let fits = |one: &&Value| contradiction(reference, one, value).is_none();
                rule.as_array().unwrap().iter().filter(fits).count() == 1
            }
            "const" => value == rule,
            "enum" => rule.as_array().unwrap().contains(value),
            "type" => match rule.as_str().unwrap() {
                "object" => value.is_object(),
                "array" => value.is_array(),
                "string" => value.is_string(),
                "boolean" => value.is_boolean(),
                "number" => value.is_number(),
                "integer" => value.is_u64(),
                other => panic!("the test does not know the type {other}"),
            },
            "required" => {
                let mut names = rule.as_array().unwrap().iter();
                names.all(|name| value.get(name.as_str().unwrap()).is_some())
            }
            "properties" => {
                let known = object(value).iter();
                let mut known = known.filter_map(|(name, value)| Some((rule.get(name)?, value)));
                return known.find_map(|(schema, value)| contradiction(reference, schema, value));
            }
            "additionalProperties" => {
                let known = schema.get("properties");
                let unknown = |name: &String| known.is_none_or(|known| known.get(name).is_none());
                let mut others = object(value).iter().filter(|(name, _)| unknown(name));
                if rule.is_object() {
                    return others.find_map(|(_, value)| contradiction(reference, rule, value));
                }
                others.next().is_none()
            }
            "items" => {
                let mut items = value.as_array().unwrap().iter();
                return items.find_map(|item| contradiction(reference, rule, item));
            }
            "description" | "default" | "examples" | "minimum" | "maximum" | "pattern" => true,
            other => panic!("the test does not know the keyword {other}"),
        };
        (!holds).then(|| format!("{value} contradicts {keyword}: {rule}"))
    })
}

fn resolve<'a>(reference: &'a Value, pointer: &Value) -> &'a Value {
    let pointer = pointer.as_str().unwrap().strip_prefix('#').unwrap();
    let found = reference.pointer(pointer);
    found.unwrap_or_else(|| panic!("nothing at {pointer}"))
}

fn assert_is(reference: &Value, schema: &Value, value: &Value) {
    assert_eq!(contradiction(reference, schema, value), None);
}

/// The query that uses every parameter there is, with its default or a harmless value.
fn query(reference: &Value, path: &Value, operation: &Value) -> String {
    let parameters = [path, operation].map(|place| place["parameters"].as_array());
    let parameters = parameters.into_iter().flatten().flatten();
    let parameters = parameters.map(|one| match one.get("$ref") {
        Some(pointer) => resolve(reference, pointer),
        None => one,
    });
    let asked = parameters.filter(|one| one["in"] == "query").map(|one| {
        let value = match &one["schema"]["default"] {
            Value::Null => "0".to_owned(),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        format!("{}={value}", one["name"].as_str().unwrap())
    });
    asked.collect::<Vec<_>>().join("&")
}

#[tokio::test]
async fn every_operation_answers_as_described() {
    let routes = door(&registry(), &[]);
    let reference = get(&routes, "/v1/openapi.json").await;
    let instance = "/v1/services/web/instances/h:1";
    let refused = &reference["components"]["responses"]["Refused"];
    let mut tried = 0;
    for (template, path) in object(&reference["paths"]) {
        let place = template
            .replace("{service}", "web")
            .replace("{instance}", "h:1");
        for (method, operation) in object(path)
            .iter()
            .filter(|(name, _)| *name != "parameters")
        {
            // These need a member: `tests/tests/security/http.rs` tries them.
            if template.starts_with("/v1/log") {
                continue;
            }
            // So do these: `tests/governance` checks them against their schemas.
            if ["/v1/polic", "/v1/rollouts", "/v1/alerts"]
                .iter()
                .any(|start| template.starts_with(start))
            {
                continue;
            }
            let answers = &operation["responses"]["200"]["content"];
            let Some(schema) = answers.pointer("/application~1json/schema") else {
                assert_eq!(operation["operationId"], "followService");
                continue;
            };
            put(&routes, instance, "").await;
            let method: Method = method.to_uppercase().parse().unwrap();
            let query = query(&reference, path, operation);
            let (status, answer) =
                ask(&routes, method.clone(), &format!("{place}?{query}"), "").await;
            assert_eq!(status, StatusCode::OK, "{method} {place}?{query}: {answer}");
            assert_is(&reference, schema, &answer);
            tried += 1;
            if operation["responses"].get("default").is_some() {
                let (_, answer) = ask(&routes, method, &format!("{place}?nonsense=1"), "").await;
                let schema = &refused["content"]["application/json"]["schema"];
                assert_is(&reference, schema, &answer);
            }
        }
    }
    assert!(tried >= 7, "{tried}");
}

#[tokio::test]
async fn what_is_read_of_an_instance_is_what_may_be_written() {
    let routes = door(&registry(), &[]);
    let reference = get(&routes, "/v1/openapi.json").await;
    let schemas = &reference["components"]["schemas"];
    let path = "/v1/services/web/instances/h:1";
    put(&routes, path, "").await;
    let instance = get(&routes, path).await;
    assert_is(&reference, &schemas["Registration"], &instance);
    put(&routes, path, &instance.to_string()).await;
    let names = |schema: &Value| {
        object(&schema["properties"])
            .keys()
            .cloned()
            .collect::<Vec<_>>()
    };
    assert_eq!(names(&schemas["Registration"]), names(&schemas["Instance"]));
    // The check itself can see what is wrong.
    let mut wrong = instance;
    wrong["weight"] = "much".into();
    assert!(contradiction(&reference, &schemas["Instance"], &wrong).is_some());
}

#[tokio::test]
async fn every_event_is_as_described() {
    let registry = registry();
    let routes = door(&registry, &[]);
    let reference = get(&routes, "/v1/openapi.json").await;
    let request = Request::get("/v1/services/web/events");
    let mut events = send(&routes, request, "").await.into_body();
    for expected in ["snapshot", "change", "end"] {
        match expected {
            "change" => drop(put(&routes, "/v1/services/web/instances/h:1", "").await),
            "end" => registry.drain(Duration::ZERO, "the server is stopping"),
            _ => {}
        }
        let frame = events.frame().await.unwrap().unwrap().into_data().unwrap();
        let text = String::from_utf8(frame.to_vec()).unwrap();
        let data = text.lines().find_map(|line| line.strip_prefix("data: "));
        let event: Value = serde_json::from_str(data.unwrap()).unwrap();
        assert_eq!(event["event"], expected);
        assert_is(
            &reference,
            &reference["components"]["schemas"]["Event"],
            &event,
        );
    }
    assert!(events.frame().await.is_none());
}
