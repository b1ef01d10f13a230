//! Requests to Nacos, by its HTTP API v1 or v3.
//!
//! Nacos 3.0 turns off the v1 routes that clients do not need, and 3.2 the others. So each route moves to v3 when it
//! has to. v1 comes first because v3 needs a login for more, and 3.0 passes only v1's writes to the responsible server.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::route::{Query, Route};
use crate::bridge::http::{Http, Request};
use crate::bridge::registry::Trouble;

/// A missing right gets the same status as an expired token, and a login is expensive.
const MIN_LOGIN_INTERVAL: Duration = Duration::from_secs(5);
const NEEDS_LOGIN: &str = "Nacos 3 shows this only after a login, or with nacos.core.api.compatibility.admin.enabled \
    and nacos.core.api.compatibility.console.enabled";

pub(super) struct Api {
    http: Http,
    login: Option<(String, String)>,
    /// The access token, and the time of the login.
    token: RefCell<Option<(String, Instant)>>,
    namespace: String,
    /// The routes that the server has only in v3.
    moved: RefCell<BTreeSet<Route>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Login {
    access_token: String,
}

#[derive(Deserialize)]
struct Envelope<T> {
    data: T,
}

#[derive(Deserialize)]
struct Page<T> {
    #[serde(alias = "totalCount")]
    count: usize,
    #[serde(
        alias = "doms",
        alias = "serviceList",
        alias = "pageItems",
        alias = "subscribers"
    )]
    items: Vec<T>,
}

pub(super) fn lacks_route<T>(response: &Result<T, Trouble>) -> bool {
    matches!(response, Err(Trouble::Rejected(404 | 410 | 501, _)))
}

impl Api {
    pub(super) fn new(http: Http, login: Option<(String, String)>, namespace: &str) -> Self {
        Self {
            http: http.below("nacos"),
            login,
            token: RefCell::default(),
            namespace: namespace.to_owned(),
            moved: RefCell::default(),
        }
    }

    /// Logs in first if it has no token, and again if that is rejected.
    async fn authorized(&self, request: Request) -> Result<Bytes, Trouble> {
        let Some((user, password)) = &self.login else {
            return self.http.send(&request).await;
        };
        let with = |token: &str| {
            request
                .clone()
                .query(&[("accessToken", token)])
                .hiding(token)
        };
        let token = self.token.borrow().clone();
        if let Some((token, since)) = token {
            match self.http.send(&with(&token)).await {
                Err(Trouble::Rejected(401 | 403, _)) if since.elapsed() > MIN_LOGIN_INTERVAL => {}
                response => return response,
            }
        }
        let login = async |path: &[&str]| {
            let request = Request::new(Method::POST, path).hiding(password);
            let request = request.form(&[("username", user), ("password", password)]);
            self.http.send(&request).await
        };
        let mut response = login(&["v1", "auth", "users", "login"]).await;
        if lacks_route(&response) {
            response = login(&["v3", "auth", "user", "login"]).await;
        }
        let response = response.map_err(|trouble| Trouble::Unavailable(trouble.to_string()))?;
        let token = self.http.parse::<Login>(&response)?.access_token;
        self.token.replace(Some((token.clone(), Instant::now())));
        self.http.send(&with(&token)).await
    }

    /// Also returns whether the response is v3's.
    async fn exchange(&self, query: &Query) -> (Result<Bytes, Trouble>, bool) {
        let send = |is_v3| Box::pin(self.authorized(query.request(&self.namespace, is_v3)));
        let paths = query.route.paths();
        let is_v3 = paths[0].is_empty() || self.moved.borrow().contains(&query.route);
        let first = send(is_v3).await;
        if !lacks_route(&first) || paths.contains(&"") {
            return (first, is_v3);
        }
        // 404 is also the status of an unknown instance or configuration, so only 410 or a success moves a route.
        let second = send(!is_v3).await;
        let is_gone = matches!(first, Err(Trouble::Rejected(410, _)));
        if second.is_ok() && is_v3 {
            self.moved.borrow_mut().remove(&query.route);
        } else if second.is_ok() || is_gone {
            self.moved.borrow_mut().insert(query.route);
        }
        match lacks_route(&second) && !is_gone {
            true => (first, is_v3),
            false => (second, !is_v3),
        }
    }

    pub(super) async fn send(&self, query: Query) -> Result<(), Trouble> {
        self.exchange(&query).await.0.map(drop)
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, query: Query) -> Result<T, Trouble> {
        match self.exchange(&query).await {
            (Err(Trouble::Rejected(status @ (401 | 403), why)), true) if self.login.is_none() => {
                Err(Trouble::Rejected(status, format!("{why}: {NEEDS_LOGIN}")))
            }
            (body, true) => Ok(self.http.parse::<Envelope<T>>(&body?)?.data),
            (body, false) => self.http.parse(&body?),
        }
    }

    /// Returns the items, and whether they are all: a removal between two pages hides another item. `check` gets the
    /// items so far, and ends a listing that is too large.
    pub(super) async fn pages<T: DeserializeOwned>(
        &self,
        query: Query,
        size: usize,
        check: impl Fn(&[T]) -> Result<(), Trouble>,
    ) -> Result<(Vec<T>, bool), Trouble> {
        let (mut all, mut counts, size) = (Vec::new(), BTreeSet::new(), size.to_string());
        for number in 1_usize.. {
            let query = query
                .clone()
                .with(&[("pageNo", &number.to_string()), ("pageSize", &size)]);
            let page: Page<T> = self.get(query).await?;
            let is_empty = page.items.is_empty();
            counts.insert(page.count);
            all.extend(page.items);
            check(&all)?;
            if is_empty || all.len() >= page.count {
                break;
            }
        }
        let is_complete = counts.len() == 1 && counts.first() <= Some(&all.len());
        Ok((all, is_complete))
    }
}

/// The reason for a list whose pages do not add up.
pub(super) fn incomplete(what: &str) -> String {
    format!("Nacos's list of {what} is incomplete; it may have changed between two pages")
}
