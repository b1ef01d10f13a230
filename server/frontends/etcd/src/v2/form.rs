//! Reads a request for `/v2/keys` from its method, path and parameters, with etcd's errors in etcd's order.

use http::Method;
use percent_encoding::percent_decode;
use quorate_v2::{Code, Path, V2Action, V2Error, V2Write, Wait};

/// Maximum TTL of a key, the same as for a lease. etcd's clock overflows a little above it.
const MAX_TTL_SECONDS: u64 = 9_000_000_000;

/// The operation that a request for `/v2/keys` performs.
#[derive(Debug, PartialEq)]
pub(super) enum Operation {
    Get {
        path: Path,
        recursive: bool,
        quorum: bool,
    },
    Wait {
        wait: Wait,
        since: u64,
        stream: bool,
    },
    Write {
        write: V2Write,
        ttl_seconds: Option<u64>,
        /// Whether the response shows the nodes.
        with_nodes: bool,
    },
}

/// The body's parameters, then the query's, still encoded. The first of a name counts, and unknown names are ignored.
struct Form<'a>([&'a [u8]; 2]);

/// `path` is the part after `/v2/keys`, and `body` is empty unless it is a form.
pub(super) fn parse(
    method: &Method,
    path: &str,
    query: &str,
    body: &[u8],
) -> Result<Operation, V2Error> {
    let form = Form([body, query.as_bytes()]);
    for text in form.0.into_iter().chain([path.as_bytes()]) {
        check_escapes(text)?;
    }
    let path = percent_decode(path.as_bytes()).decode_utf8();
    let path = Path::parse(&path.map_err(|_| Code::InvalidField.at("a key must be UTF-8", 0))?)?;
    let prev_index = form.number("prevIndex", Code::InvalidIndex)?;
    let since = form.number("waitIndex", Code::InvalidIndex)?;
    let recursive = form.flag("recursive")?;
    // Listings are always sorted.
    form.flag("sorted")?;
    let (waits, dir) = (form.flag("wait")?, form.flag("dir")?);
    let (quorum, stream) = (form.flag("quorum")?, form.flag("stream")?);
    if waits && method != Method::GET {
        return Err(Code::InvalidField.at("\"wait\" can only be used with GET requests", 0));
    }
    let prev_value = form.get("prevValue");
    if prev_value.as_ref().is_some_and(Vec::is_empty) {
        return Err(Code::PrevValueRequired.at("\"prevValue\" cannot be empty", 0));
    }
    let omits_nodes = form.flag("noValueOnSuccess")?;
    let ttl_seconds = form.ttl()?;
    let prev_exist = form.optional_flag("prevExist")?;
    let refresh = form.optional_flag("refresh")?.unwrap_or(false);
    let value = form.get("value").unwrap_or_default();
    if refresh && !value.is_empty() {
        return Err(Code::ValueOnRefresh.at("A value was provided on a refresh", 0));
    }
    if refresh && ttl_seconds.is_none() {
        return Err(Code::RefreshWithoutTtl.at("No TTL value set", 0));
    }

    let compares = prev_index > 0 || prev_value.is_some();
    let action = match (method.as_str(), prev_exist) {
        ("POST", _) | ("PUT", Some(false)) => V2Action::Create,
        ("PUT", _) if compares => V2Action::CompareAndSwap,
        ("PUT", Some(true)) => V2Action::Update,
        ("PUT", None) => V2Action::Set,
        ("DELETE", _) if compares => V2Action::CompareAndDelete,
        ("DELETE", _) => V2Action::Delete,
        _ if waits => {
            return Ok(Operation::Wait {
                wait: Wait { path, recursive },
                since,
                stream,
            });
        }
        _ => {
            return Ok(Operation::Get {
                path,
                recursive,
                quorum,
            });
        }
    };
    let write = V2Write {
        action: action.into(),
        path: path.as_str().to_owned(),
        value,
        dir,
        recursive,
        in_order: method == Method::POST,
        prev_value: prev_value.unwrap_or_default(),
        prev_index,
        refresh,
        ..V2Write::default()
    };
    Ok(Operation::Write {
        write,
        ttl_seconds,
        with_nodes: !omits_nodes || method == Method::DELETE,
    })
}

impl Form<'_> {
    fn get(&self, name: &str) -> Option<Vec<u8>> {
        let mut pairs = self.0.iter().flat_map(|text| text.split(|at| *at == b'&'));
        pairs.find_map(|pair| {
            let mut parts = pair.splitn(2, |at| *at == b'=');
            let is_named = percent_decode(parts.next()?).eq(name.bytes());
            is_named.then(|| decode(parts.next().unwrap_or_default()))
        })
    }

    /// 0 if it is absent.
    fn number(&self, name: &str, code: Code) -> Result<u64, V2Error> {
        let Some(digits) = self.get(name) else {
            return Ok(0);
        };
        let text = str::from_utf8(&digits).ok();
        let number = text.filter(|text| !text.starts_with('+'));
        let number = number.and_then(|text| text.parse().ok());
        number.ok_or_else(|| code.at(format!("invalid value for \"{name}\""), 0))
    }

    fn ttl(&self) -> Result<Option<u64>, V2Error> {
        if self.get("ttl").is_none_or(|text| text.is_empty()) {
            return Ok(None);
        }
        let ttl = self.number("ttl", Code::InvalidTtl)?;
        if ttl > MAX_TTL_SECONDS {
            let cause = format!("\"ttl\" may be up to {MAX_TTL_SECONDS}; omit it for no expiry");
            return Err(Code::InvalidTtl.at(cause, 0));
        }
        Ok(Some(ttl))
    }

    fn flag(&self, name: &str) -> Result<bool, V2Error> {
        let invalid = |_| Code::InvalidField.at(format!("invalid value for \"{name}\""), 0);
        Ok(self.optional_flag(name).map_err(invalid)?.unwrap_or(false))
    }

    /// etcd's error for these has no quotes.
    fn optional_flag(&self, name: &str) -> Result<Option<bool>, V2Error> {
        match self.get(name).as_deref() {
            None => Ok(None),
            Some(b"1" | b"t" | b"T" | b"true" | b"True" | b"TRUE") => Ok(Some(true)),
            Some(b"0" | b"f" | b"F" | b"false" | b"False" | b"FALSE") => Ok(Some(false)),
            Some(_) => Err(Code::InvalidField.at(format!("invalid value for {name}"), 0)),
        }
    }
}

/// Values are bytes, which `form_urlencoded` would turn into text.
fn decode(text: &[u8]) -> Vec<u8> {
    let spaced = Vec::from_iter(text.iter().map(|&at| if at == b'+' { b' ' } else { at }));
    percent_decode(&spaced).collect()
}

fn check_escapes(text: &[u8]) -> Result<(), V2Error> {
    for rest in text.split(|at| *at == b'%').skip(1) {
        let digits = &rest[..rest.len().min(2)];
        if digits.len() < 2 || !digits.iter().all(u8::is_ascii_hexdigit) {
            let cause = format!("invalid URL escape \"%{}\"", digits.escape_ascii());
            return Err(Code::InvalidForm.at(cause, 0));
        }
    }
    Ok(())
}
