//! Nodes and events in etcd's JSON.

use std::borrow::Cow;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use chrono::{DateTime, SecondsFormat};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use quorate_v2::read::Listing;
use quorate_v2::{V2Action, V2Event, V2Node, removes};
use serde::Serialize;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Event<'a> {
    action: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<Node<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    prev_node: Option<Node<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Node<'a> {
    #[serde(skip_serializing_if = "str::is_empty")]
    key: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "is_default")]
    dir: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    expiration: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    ttl: u64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    nodes: Vec<Node<'a>>,
    #[serde(skip_serializing_if = "is_default")]
    modified_index: u64,
    #[serde(skip_serializing_if = "is_default")]
    created_index: u64,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl<'a> Node<'a> {
    fn new(node: &'a V2Node, now_ms: u64) -> Self {
        Self {
            key: &node.path,
            value: (!node.dir).then(|| String::from_utf8_lossy(&node.value)),
            dir: node.dir,
            expiration: (node.expires_at_ms > 0).then(|| time(node.expires_at_ms)),
            ttl: node.expires_at_ms.saturating_sub(now_ms).div_ceil(1000),
            nodes: Vec::new(),
            modified_index: node.modified_index,
            created_index: node.created_index,
        }
    }

    fn nested(listing: &'a Listing, now_ms: u64) -> Self {
        let children = listing.children.iter();
        Self {
            nodes: children.map(|child| Self::nested(child, now_ms)).collect(),
            ..Self::new(&listing.node, now_ms)
        }
    }
}

/// The response to a read.
pub(super) fn listing(listing: &Listing, now_ms: u64) -> Vec<u8> {
    line(&Event {
        action: "get",
        node: Some(Node::nested(listing, now_ms)),
        prev_node: None,
    })
}

/// A change, with or without its nodes.
pub(super) fn event(event: &V2Event, with_nodes: bool) -> Vec<u8> {
    let [mut node, prev_node] = [&event.node, &event.prev_node].map(|node| {
        let node = node.as_ref().filter(|_| with_nodes);
        node.map(|node| Node::new(node, event.at_ms))
    });
    if let Some(node) = node.as_mut().filter(|_| removes(event)) {
        node.value = None;
    }
    let action = match event.action() {
        V2Action::Set | V2Action::Unspecified => "set",
        V2Action::Create => "create",
        V2Action::Update => "update",
        V2Action::CompareAndSwap => "compareAndSwap",
        V2Action::Delete => "delete",
        V2Action::CompareAndDelete => "compareAndDelete",
        V2Action::Expire => "expire",
    };
    line(&Event {
        action,
        node,
        prev_node,
    })
}

/// Unix ms in RFC 3339.
pub(super) fn time(ms: u64) -> String {
    let time = i64::try_from(ms).ok();
    let time = time.and_then(DateTime::from_timestamp_millis);
    time.unwrap_or_default()
        .to_rfc3339_opts(SecondsFormat::Millis, true)
}

/// A document and a newline.
pub(super) fn line(document: &impl Serialize) -> Vec<u8> {
    let mut line = serde_json::to_vec(document).expect("the keys of these documents are strings");
    line.push(b'\n');
    line
}

pub(super) fn respond(status: StatusCode, body: impl Into<Body>) -> Response {
    (status, [(CONTENT_TYPE, "application/json")], body.into()).into_response()
}
