//! Validates a gateway's YAML or JSON document. All its problems are reported in one pass.

use std::cmp::Reverse;
use std::collections::HashSet;

use quorate_policy::{Problems, Text, parse_service, qualified_name};
use quorate_types::{ServiceKey, input};
use serde_json::Value;

use super::{Gateway, Host, Route, Tls};

const MAX_HOSTS: usize = 100;
const MAX_NAMES: usize = 100;
/// Maximum number of routes of all hosts together.
const MAX_ROUTES: usize = 500;
/// Maximum length of a path or a file's name, in bytes.
const MAX_PATH: usize = 1024;

/// Reads a document. A gateway without a namespace is in `namespace`, and a service without one in the gateway's.
///
/// # Errors
/// All problems that were found.
pub fn parse(source: &str, namespace: &str) -> Result<Gateway, Problems> {
    let (value, text) = Text::load(source, "gateway")?;
    let mut reader = Reader {
        text,
        namespace: namespace.to_owned(),
        names: HashSet::new(),
    };
    let gateway = reader.gateway(&value).unwrap_or_default();
    reader.text.finish()?;
    Ok(Gateway {
        text: source.to_owned(),
        ..gateway
    })
}

/// Each method that returns `None` for a value that is present or required has reported why.
struct Reader {
    text: Text,
    namespace: String,
    /// The host names so far.
    names: HashSet<String>,
}

impl Reader {
    fn gateway(&mut self, value: &Value) -> Option<Gateway> {
        let fields = ["gateway", "https_port", "hosts"];
        self.text.mapping("", value, &fields).then_some(())?;
        let key = self.name("gateway", &value["gateway"]);
        if let Some(key) = &key {
            key.namespace().clone_into(&mut self.namespace);
        }
        let https_port = self.port("https_port", &value["https_port"]);
        let hosts = self.list("hosts", &value["hosts"], MAX_HOSTS, Self::host);
        let routes: usize = hosts.iter().map(|host| host.routes.len()).sum();
        if routes > MAX_ROUTES {
            let fix = format!("use at most {MAX_ROUTES}, or a second gateway");
            self.text.report("hosts", format!("{routes} routes"), fix);
        }
        Some(Gateway {
            namespace: self.namespace.clone(),
            name: key?.name().to_owned(),
            hosts,
            https_port: https_port.unwrap_or(0).into(),
            ..Gateway::default()
        })
    }

    fn host(&mut self, field: &str, value: &Value) -> Option<Host> {
        let fields = ["names", "tls", "routes"];
        self.text.mapping(field, value, &fields).then_some(())?;
        let [names, tls, routes] = fields.map(|key| format!("{field}.{key}"));
        let names = self.list(&names, &value["names"], MAX_NAMES, Self::host_name);
        // An empty `tls:` is an error: it must not serve the host without TLS.
        let tls = value.get("tls").and_then(|value| self.tls(&tls, value));
        let mut paths = HashSet::new();
        let unique_route = |reader: &mut Self, field: &str, value: &Value| {
            let route = reader.route(field, value)?;
            if !paths.insert((route.exact, route.path.clone())) {
                let message = "an earlier route of this host has the same path";
                reader.text.report(field, message, "remove one of the two");
            }
            Some(route)
        };
        let mut routes = self.list(&routes, &value["routes"], MAX_ROUTES, unique_route);
        routes.sort_by_key(|route| Reverse((route.exact, route.path.len())));
        Some(Host { names, tls, routes })
    }

    fn host_name(&mut self, field: &str, value: &Value) -> Option<String> {
        let given = self.scalar(field, value)?;
        let name = given
            .strip_suffix('.')
            .unwrap_or(given)
            .to_ascii_lowercase();
        let is_label = |label: &str| {
            let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
            (1..=63).contains(&label.len()) && label.bytes().all(is_allowed)
        };
        let mut labels = name.strip_prefix("*.").unwrap_or(&name).split('.');
        if name != "*" && (name.len() > 253 || !labels.all(is_label)) {
            let fix = match name.is_ascii() {
                true => {
                    "write example.com, \"*.example.com\" or \"*\", without a scheme, port or path"
                }
                false => "write it in Punycode, which starts with xn--",
            };
            self.text.reject(field, given, "is not a host name", fix);
            return None;
        }
        if !self.names.insert(name.clone()) {
            let fix = "put all its routes under one host";
            self.text.reject(field, given, "is listed twice", fix);
        }
        Some(name)
    }

    fn tls(&mut self, field: &str, value: &Value) -> Option<Tls> {
        let fields = ["cert_file", "key_file"];
        self.text.mapping(field, value, &fields).then_some(())?;
        let cert_file = self.file(&format!("{field}.cert_file"), &value["cert_file"]);
        let key_file = match value.get("key_file") {
            Some(value) => self.file(&format!("{field}.key_file"), value),
            None => cert_file.clone(),
        };
        Some(Tls {
            cert_file: cert_file?,
            key_file: key_file?,
        })
    }

    fn file(&mut self, field: &str, value: &Value) -> Option<String> {
        let name = self.scalar(field, value)?;
        if name.len() > MAX_PATH || name.contains(char::is_control) || name.contains("-----") {
            // The value is not repeated: it may be a key.
            let fix = "give the path of a PEM file on the gateway's machine, not its contents";
            self.text.report(field, "not the name of a file", fix);
            return None;
        }
        if name.starts_with('~') {
            let fix = "give the full path, or one relative to the bootstrap's --cert-dir";
            self.text.reject(
                field,
                name,
                "starts with ~, which Envoy does not expand",
                fix,
            );
        }
        Some(name.to_owned())
    }

    fn route(&mut self, field: &str, value: &Value) -> Option<Route> {
        let fields = ["prefix", "exact", "service", "strip_prefix"];
        self.text.mapping(field, value, &fields).then_some(())?;
        let [prefix, exact, service, strip] = fields.map(|key| format!("{field}.{key}"));
        let service = self.name(&service, &value["service"]);
        let strip_prefix = self.flag(&strip, &value["strip_prefix"]);
        let path = match (value.get("prefix"), value.get("exact")) {
            (None, None) => "",
            (Some(path), None) => self.path(&prefix, path)?.trim_end_matches('/'),
            (None, Some(path)) if !strip_prefix => self.path(&exact, path)?,
            _ => {
                let message = "cannot be combined with prefix or strip_prefix";
                self.text.report(&exact, message, "remove one of them");
                return None;
            }
        };
        Some(Route {
            path: path.to_owned(),
            exact: value.get("exact").is_some(),
            service: qualified_name(&service?),
            strip_prefix,
        })
    }

    fn path<'a>(&mut self, field: &str, value: &'a Value) -> Option<&'a str> {
        let path = self.scalar(field, value)?;
        let fix = if !path.starts_with('/') {
            "start it with /"
        } else if path.contains(['?', '#']) {
            "remove the query or fragment"
        } else if path.contains('*') {
            "remove the *: a prefix covers all paths below it"
        } else if !path.bytes().all(|byte| byte.is_ascii_graphic()) {
            "percent-encode spaces and characters outside ASCII"
        } else if path.contains("//") || path.split('/').any(|part| matches!(part, "." | "..")) {
            "remove empty and dot segments: requests are normalized before they are matched"
        } else if path.len() > MAX_PATH {
            "shorten it to 1024 bytes"
        } else {
            return Some(path);
        };
        self.text.reject(field, path, "is not a valid path", fix);
        None
    }

    fn name(&mut self, field: &str, value: &Value) -> Option<ServiceKey> {
        let key = parse_service(self.scalar(field, value)?, &self.namespace);
        let fix = "write NAME or NAMESPACE/NAME";
        key.map_err(|error| self.text.report(field, error.message(), fix))
            .ok()
    }

    fn port(&mut self, field: &str, value: &Value) -> Option<u16> {
        let text = self.scalar(field, Some(value).filter(|value| !value.is_null())?)?;
        let port = text.parse().ok().filter(|port| *port > 0);
        if port.is_none() {
            let fix = "use a number from 1 to 65535";
            self.text.reject(field, text, "is not a port", fix);
        }
        port
    }

    fn flag(&mut self, field: &str, value: &Value) -> bool {
        let text = (!value.is_null()).then(|| self.scalar(field, value));
        text.flatten().is_some_and(|text| {
            input::boolean(text).unwrap_or_else(|_| {
                let fix = "write true or false";
                self.text.reject(field, text, "is not a boolean", fix);
                false
            })
        })
    }

    fn scalar<'a>(&mut self, field: &str, value: &'a Value) -> Option<&'a str> {
        let text = value.as_str().map(input::trim);
        let (message, fix) = match text {
            Some(text) if !text.is_empty() => return Some(text),
            None if !value.is_null() => ("expected one value", "remove the list or mapping"),
            _ => ("is missing", "give it a value"),
        };
        self.text.report(field, message, fix);
        None
    }

    /// The valid items of a list that has 1 to `max`. A single item may stand for a list.
    fn list<T>(
        &mut self,
        field: &str,
        value: &Value,
        max: usize,
        mut read: impl FnMut(&mut Self, &str, &Value) -> Option<T>,
    ) -> Vec<T> {
        let items = match value {
            Value::Null => &[],
            Value::Array(items) => &items[..],
            one => std::slice::from_ref(one),
        };
        if !(1..=max).contains(&items.len()) {
            let message = format!("has {} items", items.len());
            self.text
                .report(field, message, format!("give it 1 to {max}"));
            return Vec::new();
        }
        let items = items.iter().enumerate();
        items
            .filter_map(|(index, item)| read(self, &format!("{field}[{index}]"), item))
            .collect()
    }
}
