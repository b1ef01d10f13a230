//! The OpenAPI document: the handlers' annotations, completed with what all operations have in common.

use std::sync::{Arc, OnceLock};

use axum::extract::State;
use axum::response::IntoResponse;
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use serde_json::{Map, Value, json};
use utoipa::PartialSchema;
use utoipa_axum::routes;

use super::credentials;
use super::error::ErrorDocument;
use super::routing::Group;

const DESCRIPTION: &str = "Quorate's HTTP API, on the client port of every member. Request bodies are parsed as JSON \
    regardless of their content type. Unknown fields and query parameters are rejected. In a path, encode a slash in a \
    name as `%2F`.";

/// Adds some routes to a document.
pub(super) type Describe = Box<dyn Fn(&mut Value) + Send + Sync>;

/// The document of a server's routes, built when it is first read.
pub(super) struct Reference {
    descriptions: Vec<Describe>,
    text: OnceLock<Bytes>,
}

impl Reference {
    pub(super) fn new(mut descriptions: Vec<Describe>) -> Arc<Self> {
        descriptions.push(describe(groups));
        let text = OnceLock::new();
        Arc::new(Self { descriptions, text })
    }
}

pub(super) fn describe<S: 'static>(groups: fn() -> Vec<Group<S>>) -> Describe {
    Box::new(move |document| add(document, groups()))
}

pub(super) fn groups() -> Vec<Group<Arc<Reference>>> {
    vec![Group::without_host_check(
        "Reference",
        vec![routes!(get_reference)],
    )]
}

/// Reads this OpenAPI document.
#[utoipa::path(get, path = "/v1/openapi.json", security(()), responses((status = 200, body = Object)))]
async fn get_reference(State(reference): State<Arc<Reference>>) -> impl IntoResponse {
    let build = || format!("{:#}\n", document(&reference.descriptions)).into();
    (
        [(CONTENT_TYPE, "application/json")],
        reference.text.get_or_init(build).clone(),
    )
}

fn document(descriptions: &[Describe]) -> Value {
    let error = json!({"$ref": "#/components/schemas/Error"});
    let mut document = json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Quorate",
            "version": "1",
            "description": DESCRIPTION,
            "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
        },
        // With authentication off, a request needs no credentials.
        "security": [{}, {"token": []}, {"cookie": []}, {"certificate": []}],
        "components": {
            "schemas": {"Error": ErrorDocument::schema()},
            "responses": {"Refused": {
                "description": "An error, with its code and a suggested next step",
                "content": {"application/json": {"schema": error}},
            }},
            "securitySchemes": {
                "token": {"type": "http", "scheme": "bearer"},
                "cookie": {"type": "apiKey", "in": "cookie", "name": credentials::COOKIE},
                "certificate": {"type": "mutualTLS"},
            },
        },
    });
    for describe in descriptions {
        describe(&mut document);
    }
    document
}

fn add<S>(document: &mut Value, groups: Vec<Group<S>>) {
    for group in groups {
        for (schemas, paths, _) in group.routes {
            for (name, schema) in schemas {
                let (known, schema) =
                    (&mut document["components"]["schemas"][&name], json!(schema));
                // Of two types with one name, the document would describe only the last.
                debug_assert!(
                    known.is_null() || *known == schema,
                    "two schemas are named {name}"
                );
                *known = schema;
            }
            for (path, item) in paths.paths {
                for (method, operation) in json!(item).as_object().into_iter().flatten() {
                    document["paths"][&path][method] =
                        complete(operation.clone(), &path, group.tag);
                }
            }
        }
    }
}

fn complete(mut operation: Value, path: &str, tag: &str) -> Value {
    operation["tags"] = json!([tag]);
    operation["operationId"] = camel_case(text(&operation["operationId"])).into();
    operation["parameters"] = parameters(path, &operation["parameters"]);
    operation["responses"]["default"] = json!({"$ref": "#/components/responses/Refused"});
    let responses = operation["responses"].as_object_mut();
    for response in responses.into_iter().flat_map(Map::values_mut) {
        if response.get("$ref").is_none() && text(&response["description"]).is_empty() {
            response["description"] = "Success".into();
        }
    }
    operation
}

/// The parameters in the path, which are strings unless the handler declares them, and then the others.
fn parameters(path: &str, declared: &Value) -> Value {
    let mut declared = declared.as_array().cloned().unwrap_or_default();
    let names = path.split('/');
    let names = names.filter_map(|segment| segment.strip_prefix('{')?.strip_suffix('}'));
    let mut all = Vec::new();
    for name in names {
        all.push(match declared.iter().position(|one| one["in"] == "path" && one["name"] == name) {
            Some(index) => declared.remove(index),
            None => {
                json!({"name": name, "in": "path", "required": true, "schema": {"type": "string"}})
            }
        });
    }
    all.extend(declared);
    all.into()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let mut joined = words.next().unwrap_or_default().to_owned();
    for mut letters in words.map(str::chars) {
        joined.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        joined.extend(letters);
    }
    joined
}
