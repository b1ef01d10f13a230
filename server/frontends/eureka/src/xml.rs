//! Eureka's XML. Its JSON is the same tree, with an attribute as `@NAME` and the text beside attributes as `$`.

use quorate_mapping::eureka::{element_name, text};
use quorate_types::Error;
use roxmltree::{Document, Node, ParsingOptions};
use serde_json::{Map, Value, json};

use crate::invalid;

/// Maximum number of nodes in an XML document. This also bounds the depth.
const MAX_NODES: u32 = 500;

pub(crate) fn read(text: &str) -> Result<Value, Error> {
    let options = ParsingOptions {
        nodes_limit: MAX_NODES,
        ..ParsingOptions::default()
    };
    let document = Document::parse_with_options(text, options)
        .map_err(|error| invalid(format!("invalid XML: {error}")))?;
    let root = document.root_element();
    Ok(json!({root.tag_name().name(): value_of(root)}))
}

fn value_of(element: Node<'_, '_>) -> Value {
    let attributes = element
        .attributes()
        .map(|one| (format!("@{}", one.name()), one.value().into()));
    let children = element.children().filter(Node::is_element);
    let children = children.map(|child| (child.tag_name().name().to_owned(), value_of(child)));
    let mut fields = Map::from_iter(attributes.chain(children));
    let text = element.text().unwrap_or_default();
    if fields.is_empty() {
        return text.into();
    }
    if !text.trim().is_empty() {
        fields.insert("$".to_owned(), text.into());
    }
    fields.into()
}

/// Appends an element.
pub(crate) fn write(name: &str, value: &Value, to: &mut String) {
    let name = if name == "overriddenStatus" {
        "overriddenstatus"
    } else {
        name
    };
    to.extend(["<", name]);
    let fields = value.as_object().into_iter().flatten();
    // The keys of metadata are users' text.
    let is_attribute = |key: &str| name != "metadata" && key.starts_with('@');
    for (key, value) in fields.clone().filter(|(key, _)| is_attribute(key)) {
        to.extend([" ", &key[1..], "=\""]);
        escape(&text(value).unwrap_or_default(), to);
        to.push('"');
    }
    to.push('>');
    match text(value).filter(|_| name != "metadata" || !value.is_object()) {
        Some(text) => escape(&text, to),
        None => fields
            .filter(|(key, _)| !is_attribute(key))
            .for_each(|(key, value)| write(&element_name(key), value, to)),
    }
    to.extend(["</", name, ">"]);
}

pub(crate) fn escape(text: &str, to: &mut String) {
    for c in text.chars() {
        match c {
            '&' => to.push_str("&amp;"),
            '<' => to.push_str("&lt;"),
            '>' => to.push_str("&gt;"),
            '"' => to.push_str("&quot;"),
            '\t' | '\n' | '\r' => to.push(c),
            // XML has no way to write these.
            '\0'..' ' | '\u{fffe}' | '\u{ffff}' => to.push(char::REPLACEMENT_CHARACTER),
            _ => to.push(c),
        }
    }
}
