//! Generates the JSON Schema and the reference page's table from the fields, and checks the published copies.

use serde_json::{Map, Value, json};

use super::fields;
use super::scalar::Scalar;
use super::shape::{Field, Role, Shape};

/// The schema accepts the usual spellings. The reader also takes `"5"` for a count, `yes` for true, and so on.
fn scalar_schema(scalar: &Scalar) -> Value {
    let text = |pattern: &str| json!({"type": "string", "pattern": pattern});
    let range =
        |kind, min: Value, max: Value| json!({"type": kind, "minimum": min, "maximum": max});
    let or_percent = |number: Value| json!({"anyOf": [number, text(r"^[0-9.]+ ?%$")]});
    let name = r"[A-Za-z0-9_][A-Za-z0-9._:@+%-]*";
    let scope = format!(r"({name}/)?(\*|[A-Za-z0-9_][A-Za-z0-9._:/@+-]*)");
    match scalar {
        Scalar::Boolean => json!({"type": "boolean"}),
        Scalar::Count(min, max) => range("integer", json!(min), json!(max)),
        Scalar::Number(min, max) => or_percent(range("number", json!(min), json!(max))),
        Scalar::Weight => or_percent(range("integer", json!(0), json!(1_000_000))),
        Scalar::Percent => or_percent(range("integer", json!(1), json!(100))),
        Scalar::Percentile => {
            json!({"anyOf": [range("number", json!(50), json!(99.99)), text("^p?[0-9.]+%?$")]})
        }
        Scalar::Duration(min, _) if min.is_zero() => {
            json!({"anyOf": [{"const": 0}, text("^([0-9.]+ ?[a-z]+ ?)+$")]})
        }
        Scalar::Duration(..) => text("^([0-9.]+ ?[a-z]+ ?)+$"),
        Scalar::Choice(names) => json!({"enum": names}),
        Scalar::Rate => text("^[0-9][0-9._,]* ?((/|per) ?[0-9. ]*[a-z]+|[rq]ps)$"),
        Scalar::Name | Scalar::Header | Scalar::PropagatedHeader => text("^[A-Za-z0-9._-]{1,63}$"),
        Scalar::Text | Scalar::Key | Scalar::Sticky | Scalar::HeaderValue => {
            json!({"type": ["string", "number", "boolean"], "minLength": 1})
        }
        Scalar::Attribute => text(r"^(labels|headers)\..+$"),
        Scalar::LimitKey => text(r"^(caller|method|path|(labels|headers)\..+)$"),
        Scalar::AlertLabel => text("^[A-Za-z][A-Za-z0-9_]{0,62}$"),
        Scalar::Scope => text(&format!("^{scope}$")),
        Scalar::Caller => text(&format!(r"^(\*/\*|{scope})$")),
        Scalar::Method => text("^[A-Za-z0-9_-]{1,63}$"),
        Scalar::Status => text("^([45][0-9]{2}|[A-Za-z_]+)$"),
        Scalar::Path => text("^/[^?#*]*$"),
        Scalar::Selector => text(r"^(\s*((zone|version|metadata\.[^=,]+)\s*=[^,]*)?(,|$))*$"),
    }
}

/// Balancer settings mention each other by their names in code.
fn help(field: &Field) -> String {
    let mut help = field.help.to_owned();
    for (_, name, setting) in fields::balancer_settings() {
        help = help.replace(&format!("`{}`", setting.name), &format!("`{name}`"));
    }
    help
}

fn schema(shape: &Shape) -> Value {
    match shape {
        Shape::Scalar(scalar) => scalar_schema(scalar),
        Shape::Object(fields, one_of) => {
            let property = |field: &Field| {
                let mut schema = schema(&field.shape);
                schema["description"] = help(field).into();
                (field.name.to_owned(), schema)
            };
            let properties: Map<_, _> = fields.iter().map(property).collect();
            let mut object =
                json!({"type": "object", "properties": properties, "additionalProperties": false});
            let required = fields.iter().filter(|field| field.role == Role::Required);
            if required.clone().count() > 0 {
                object["required"] = required.map(|field| field.name).collect();
            }
            if !one_of.is_empty() {
                object["oneOf"] = one_of.iter().map(|n| json!({"required": [n]})).collect();
            }
            object
        }
        Shape::Map(key, item, max) => json!({
            "type": "object",
            "propertyNames": scalar_schema(key),
            "additionalProperties": schema(item),
            "maxProperties": max,
        }),
        Shape::List(item, min, max) => {
            let item = schema(item);
            json!({"anyOf": [{"type": "array", "items": item, "minItems": min, "maxItems": max}, item]})
        }
    }
}

/// Moves each mapping to `$defs`, since most occur more than once.
fn share(schema: &mut Value, name: &str, definitions: &mut Map<String, Value>) {
    for (key, inner) in schema.as_object_mut().into_iter().flatten() {
        let is_field = inner.get("description").is_some();
        share(inner, if is_field { key } else { name }, definitions);
    }
    for inner in schema.as_array_mut().into_iter().flatten() {
        share(inner, name, definitions);
    }
    if schema.get("properties").is_some() && !name.is_empty() {
        let reference = json!({"$ref": format!("#/$defs/{name}")});
        let mut definition = std::mem::replace(schema, reference);
        if let Some(help) = definition.as_object_mut().unwrap().remove("description") {
            schema["description"] = help;
        }
        let earlier = definitions.insert(name.to_owned(), definition.clone());
        assert!(
            earlier.is_none_or(|earlier| earlier == definition),
            "{name}"
        );
    }
}

#[test]
fn the_schema_of_the_reference_page_has_the_readers_fields() {
    let mut schema = schema(&fields::document());
    let mut definitions = Map::new();
    share(&mut schema, "", &mut definitions);
    schema["$defs"] = definitions.into();
    schema["$schema"] = "https://json-schema.org/draft/2020-12/schema".into();
    schema["title"] = "Quorate traffic policy".into();
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/policy.schema.json");
    // Biome formats the file, so only its content counts.
    if serde_json::from_str::<Value>(super::SCHEMA).ok().as_ref() != Some(&schema) {
        expect_test::expect_file![path].assert_eq(&format!("{schema:#}\n"));
    }
}

fn values(shape: &Shape) -> String {
    match shape {
        Shape::Scalar(scalar) => scalar.expected().replace('*', r"\*"),
        Shape::Object(..) => "a mapping".to_owned(),
        Shape::Map(_, item, max) => format!("up to {max} keys, each with {}", values(item)),
        Shape::List(item, min, max) => format!("{min} to {max} items, each {}", values(item)),
    }
}

fn rows(shape: &Shape, path: &str, table: &mut String) {
    match shape {
        // The same as `call` and `routes[].match`.
        _ if matches!(path, "routes[].call" | "limits[].match") => {}
        Shape::List(item, ..) => rows(item, &format!("{path}[]"), table),
        Shape::Object(fields, _) => {
            for field in fields {
                let path = crate::problem::child(path, field.name);
                let is_required = field.role == Role::Required;
                let required = if is_required { " (required)" } else { "" };
                let (values, help) = (values(&field.shape), help(field));
                *table += &format!("| `{path}`{required} | {values} | {help} |\n");
                rows(&field.shape, &path, table);
            }
        }
        _ => {}
    }
}

#[test]
fn the_reference_page_has_the_readers_fields() {
    const MARK: &str =
        "<!-- The rest is generated from core/policy/src/document/fields.rs by `make docs`. -->\n";
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../docs/reference/policy.md"
    );
    let page = std::fs::read_to_string(path).unwrap();
    let (prose, _) = page.split_once(MARK).unwrap();
    let mut page = format!("{prose}{MARK}\n| Field | Value | Meaning |\n| --- | --- | --- |\n");
    rows(&fields::document(), "", &mut page);
    expect_test::expect_file![path].assert_eq(&page);
}
