//! What one scenario is played in: its servers, the networks in front of them, its programs, its
//! variables. Everything ends when it is dropped.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::net::TcpSocket;
use tokio::task::block_in_place;

use super::language::Language;
use super::performer::Performer;
use super::policy::PolicyChange;
use super::scenario::{Contents, Control, MAIN, Program, Scenario};
use super::security::{add_app, certificates};
use super::values::Variables;
use crate::accidents::wipe;
use crate::cluster::Cluster;
use crate::pki::{Pki, rewrite};
use crate::proxy::Proxy;
use crate::server::Server;

/// See the module.
#[derive(Debug)]
pub struct World {
    /// Addresses, names, and what was captured.
    pub variables: Variables,
    programs: BTreeMap<String, Performer>,
    proxies: BTreeMap<String, Proxy>,
    servers: BTreeMap<String, Server>,
    cluster: Option<Cluster>,
    /// The number of each member of the cluster, by name.
    members: BTreeMap<String, usize>,
    /// The server of those that have none of their own.
    shared: Option<Arc<Server>>,
    /// Bound and not listening: nobody answers there.
    _nowhere: TcpSocket,
    _certificates: Vec<Pki>,
    /// Caches and logs.
    directory: TempDir,
}

/// For the harness's futures that the compiler cannot prove to be `Send`, since they contain async closures.
fn block_on<T>(future: impl Future<Output = T>) -> T {
    block_in_place(|| tokio::runtime::Handle::current().block_on(future))
}

impl World {
    /// Starts everything a scenario needs. `name` is its own in everything shared.
    ///
    /// # Errors
    /// When something does not start.
    pub async fn build(
        scenario: &Scenario,
        name: &str,
        languages: &BTreeMap<String, Language>,
        language: &str,
        shared: &Arc<Server>,
    ) -> Result<Self> {
        let directory = tempfile::Builder::new()
            .prefix("quorate-conformance-")
            .tempdir()?;
        let mut variables = Variables::default();
        variables.set("name", name);
        let cache = directory.path().join("cache");
        variables.set("cache", cache.to_string_lossy().into_owned());
        let nowhere = TcpSocket::new_v4()?;
        nowhere.bind(([127, 0, 0, 1], 0).into())?;
        variables.set("nowhere", nowhere.local_addr()?.to_string());

        let file = directory.path().join("file");
        variables.set("file", file.to_string_lossy().into_owned());
        let mut pkis = Vec::new();
        if scenario.security.is_some() {
            pkis.push(certificates("", &mut variables)?);
            pkis.push(certificates("other_", &mut variables)?);
        }
        let security = scenario.security.as_ref().zip(pkis.first());
        let has_auth = security.is_some_and(|(security, _)| security.auth);
        let shared_flags = security.iter().flat_map(|(security, _)| &security.flags);
        let shared_flags: Vec<&str> = shared_flags.map(String::as_str).collect();

        let mut servers = BTreeMap::new();
        for (name, flags) in &scenario.servers {
            let mut flags: Vec<&str> = flags.iter().map(String::as_str).collect();
            flags.extend(&shared_flags);
            let mut server = block_in_place(|| match security {
                Some((security, pki)) => Server::start_tls(pki, security.tls, &flags),
                None => Server::start_with(&flags),
            })?;
            if has_auth {
                block_on(server.enable_auth())?;
                block_on(add_app(&server, &mut variables))?;
            }
            variables.set(name, server.address());
            servers.insert(name.clone(), server);
        }
        let mut cluster = None;
        let mut members = BTreeMap::new();
        if !scenario.cluster.is_empty() {
            let size = scenario.cluster.len();
            let cluster = cluster.insert(block_in_place(|| match security {
                Some((security, pki)) => Cluster::start_tls(size, pki, security.tls, &shared_flags),
                None => Cluster::start(size),
            })?);
            if has_auth {
                block_on(cluster.enable_auth())?;
                block_on(add_app(&cluster.members()[0], &mut variables))?;
            }
            let leader = cluster.leader().await?;
            for (place, name) in scenario.cluster.iter().enumerate() {
                let number = (leader + place) % size;
                variables.set(name, cluster.members()[number].address());
                members.insert(name.clone(), number);
            }
        }
        let shared = (servers.is_empty() && members.is_empty()).then(|| Arc::clone(shared));
        if let Some(shared) = &shared {
            variables.set("server", shared.address());
        }
        let mut proxies = BTreeMap::new();
        for (name, server) in &scenario.proxies {
            let target = variables.key(&format!("${{{server}}}"))?;
            let proxy = Proxy::to(&target).await?;
            variables.set(name, proxy.address());
            proxies.insert(name.clone(), proxy);
        }
        let mut programs = BTreeMap::new();
        let main = Program::default();
        let all = scenario.programs.iter();
        let all = all.map(|(name, program)| (name.as_str(), program));
        for (name, program) in all.chain([(MAIN, &main)]) {
            let env = program.env.iter();
            let env = env.map(|(key, value)| Ok((key.clone(), variables.key(value)?)));
            let env = env.collect::<Result<Vec<_>>>()?;
            let language = program.language.as_deref().unwrap_or(language);
            let language = languages
                .get(language)
                .with_context(|| format!("program {name:?} needs {language}"))?;
            let stderr = directory.path().join(format!("{name}.stderr"));
            let performer = Performer::start(language, &env, &stderr).await?;
            programs.insert(name.to_owned(), performer);
        }
        Ok(Self {
            variables,
            programs,
            proxies,
            servers,
            cluster,
            members,
            shared,
            _nowhere: nowhere,
            _certificates: pkis,
            directory,
        })
    }

    /// A running program.
    ///
    /// # Errors
    /// When there is none of this name.
    pub fn program(&mut self, name: &str) -> Result<&mut Performer> {
        let program = self.programs.get_mut(name);
        program.with_context(|| format!("no program {name:?}"))
    }

    /// Does something to a server, a proxy or a program.
    ///
    /// # Errors
    /// When it cannot be done.
    pub async fn control(&mut self, control: Control, name: &str, within: Duration) -> Result<()> {
        match control {
            Control::Cut => self.proxy(name)?.sever(),
            Control::Break => self.proxy(name)?.cut(),
            Control::Silence => self.proxy(name)?.silence(),
            Control::Heal => self.proxy(name)?.heal(),
            Control::Pause => self.signal(name, Signal::STOP)?,
            Control::Resume => self.signal(name, Signal::CONT)?,
            Control::Wipe => block_in_place(|| {
                let server = self.server(name)?;
                wipe(server)?;
                server.restart()
            })?,
            Control::Restart => block_in_place(|| self.server(name)?.restart())?,
            Control::Terminate => {
                let status = block_in_place(|| self.server(name)?.terminate())?;
                if !status.success() {
                    bail!("the server exited with {status}");
                }
            }
            Control::Kill => match self.programs.get_mut(name) {
                Some(program) => program.kill().await?,
                None => block_in_place(|| self.server(name).map(Server::kill))?,
            },
            Control::Exit => {
                let status = self.program(name)?.exit(within).await?;
                if !status.success() {
                    bail!("the driver exited with {status}");
                }
            }
        }
        Ok(())
    }

    /// Has a proxy send new connections to a server.
    ///
    /// # Errors
    /// When the scenario defines no such proxy or server.
    pub fn route(&mut self, proxy: &str, server: &str) -> Result<()> {
        let target = self.server(server)?.address().to_owned();
        self.proxy(proxy)?.route_to(&target);
        Ok(())
    }

    /// Runs a command of `quorate` against a server, as root.
    ///
    /// # Errors
    /// When the command fails.
    pub async fn operate(&mut self, server: &str, line: &str) -> Result<()> {
        let line = self.variables.key(line)?;
        self.server(server)?.command(&line).await.map(drop)
    }

    /// Applies or deletes a policy at a server of the scenario's own, or at the shared one.
    ///
    /// # Errors
    /// When the command fails.
    pub async fn change_policy(&mut self, server: &str, change: &PolicyChange) -> Result<()> {
        let mut variables = self.variables.clone();
        match self.shared.clone() {
            Some(shared) => change.perform(&shared, &mut variables).await?,
            None => change.perform(self.server(server)?, &mut variables).await?,
        }
        self.variables = variables;
        Ok(())
    }

    /// Replaces a file atomically.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn write(&self, file: &str, contents: &Contents) -> Result<()> {
        let source = match contents {
            Contents::File(other) => self.variables.key(other)?,
            Contents::Text(text) => {
                let source = self.directory.path().join("text");
                std::fs::write(&source, self.variables.put_in(text)?)?;
                source.to_string_lossy().into_owned()
            }
        };
        rewrite(&self.variables.key(file)?, &[&source])
    }

    fn signal(&mut self, name: &str, signal: Signal) -> Result<()> {
        match self.programs.get(name) {
            Some(program) => program.signal(signal),
            None => self.server(name)?.signal(signal),
        }
    }

    fn server(&mut self, name: &str) -> Result<&mut Server> {
        if let (Some(cluster), Some(number)) = (&mut self.cluster, self.members.get(name)) {
            return Ok(cluster.member(*number));
        }
        let server = self.servers.get_mut(name);
        server.with_context(|| format!("the scenario defines no server {name:?}"))
    }

    fn proxy(&self, name: &str) -> Result<&Proxy> {
        let proxy = self.proxies.get(name);
        proxy.with_context(|| format!("no proxy {name:?}"))
    }

    /// What servers and programs wrote last, for a failure's report.
    #[must_use]
    pub fn logs(&self) -> String {
        let mut text = String::new();
        let mut add = |title: &str, log: &str| {
            let lines: Vec<&str> = log.lines().collect();
            let from = lines.len().saturating_sub(25);
            text.push_str(&format!("-- {title}\n{}\n", lines[from..].join("\n")));
        };
        for (name, program) in &self.programs {
            add(&format!("stderr of program {name}"), &program.stderr());
        }
        for (name, server) in &self.servers {
            add(&format!("log of server {name}"), &server.log());
        }
        if let Some(cluster) = &self.cluster {
            for (name, number) in &self.members {
                add(
                    &format!("log of member {name}"),
                    &cluster.members()[*number].log(),
                );
            }
        }
        if let Some(shared) = &self.shared {
            add("log of the shared server", &shared.log());
        }
        text
    }

    /// Where its files are.
    #[must_use]
    pub fn directory(&self) -> &std::path::Path {
        self.directory.path()
    }
}
