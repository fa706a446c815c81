//! Commands about the server and its clients: CLIENT, CONFIG, INFO, COMMAND, PING.

use super::Connection;
use crate::args::Args;
use crate::commands;
use crate::fault::{Answer, SYNTAX, Step, ensure, refused, unsupported, wrong_arity};
use crate::hub::Client;
use crate::limits::LABEL_BYTES_MAX;
use crate::reply::{OK, Reply};
use orrery_base::task::lock;
use orrery_engine::TaskRunner;
use orrery_gateway::Gateway;
use std::sync::Arc;

/// Clients choose their commands by it.
pub(super) const REDIS_VERSION: &str = "7.2.4";

/// A word that cannot break a line of CLIENT LIST.
pub(super) fn label(word: &[u8]) -> Step<String> {
    let is_valid = word.len() <= LABEL_BYTES_MAX && word.iter().all(u8::is_ascii_graphic);
    ensure(is_valid, refused("ERR a name is at most 1024 printable ASCII characters, without spaces"))?;
    Ok(String::from_utf8_lossy(word).into_owned())
}

fn describe(client: &Arc<Client>) -> String {
    let it = lock(&client.labels);
    let user = it.user.replace(|it: char| it.is_whitespace() || it.is_control(), "?");
    format!(
        "id={} addr={} name={} db={} cmd={} user={user} lib-name={} lib-ver={}\n",
        client.id, it.address, it.name, it.db, it.command, it.library, it.library_version
    )
}

impl<G: Gateway> Connection<'_, G> {
    pub(super) async fn config(&mut self, mut args: Args<'_>) -> Answer {
        match &*args.keyword().unwrap_or_default() {
            "get" => Ok(self.hub.config.get(args.rest)),
            "set" => {
                ensure(self.is_superuser().await?, refused("NOPERM CONFIG SET is for superusers"))?;
                self.hub.config.set(args.pairs()?)
            }
            other => Err(unsupported(args.name, other)),
        }
    }

    pub(super) async fn client_command(&mut self, mut args: Args<'_>) -> Answer {
        match (&*args.keyword().unwrap_or_default(), args.rest) {
            ("id", []) => return Ok(self.client.id.into()),
            ("info", []) => return Ok(describe(&self.client).into()),
            ("list", []) => {
                return Ok(self.visible_clients().await?.iter().map(describe).collect::<String>().into());
            }
            ("getname", []) => {
                return Ok(Some(&*lock(&self.client.labels).name).filter(|it| !it.is_empty()).into());
            }
            ("setname", [name]) => lock(&self.client.labels).name = label(name)?,
            ("setinfo", [_, value]) => match args.either("lib-name", "lib-ver")? {
                false => lock(&self.client.labels).library = label(value)?,
                true => lock(&self.client.labels).library_version = label(value)?,
            },
            ("reply", [_]) => match args.keyword().as_deref() {
                Some("on") => (self.state.is_silent, self.state.skipped_count) = (false, 0),
                Some("off") => self.state.is_silent = true,
                // Its own reply, and the next.
                Some("skip") => self.state.skipped_count = 2,
                _ => return Err(SYNTAX),
            },
            ("unblock", [_] | [_, _]) => {
                let id = args.integer()?;
                let reply = match !args.rest.is_empty() && args.either("timeout", "error")? {
                    true => refused("UNBLOCKED client unblocked via CLIENT UNBLOCK").into(),
                    false => Reply::NullArray,
                };
                let client = self.visible_clients().await?.into_iter().find(|it| it.id == id);
                return Ok(client.is_some_and(|it| self.hub.unblock(&it, reply)).into());
            }
            (other, _) => return Err(unsupported(args.name, other)),
        }
        Ok(OK)
    }

    /// The commands that change nothing.
    pub(super) fn inform(&mut self, mut args: Args<'_>) -> Answer {
        Ok(match (args.name, args.rest) {
            ("ping", [] | [_]) if self.is_only_subscriber() => {
                Reply::pair("pong", args.word().cloned().unwrap_or_default())
            }
            ("ping", []) => Reply::Status("PONG".into()),
            ("ping" | "echo", [text]) => text.into(),
            ("ping", _) => return Err(wrong_arity(args.name)),
            ("info", _) => self.info(args).into(),
            (name, _) => match (name, &*args.keyword().unwrap_or_default(), args.rest) {
                ("command", "count", []) => commands::names().count().into(),
                ("command", "list", []) => Reply::array(commands::names()),
                // There are never any.
                ("function", "flush", [] | [_]) => OK,
                (_, other, _) => return Err(unsupported(name, other)),
            },
        })
    }

    fn info(&mut self, args: Args<'_>) -> String {
        let role = if self.backend().served.session.is_on_follower() { "slave" } else { "master" };
        let (version, blocked) = (env!("CARGO_PKG_VERSION"), self.hub.blocked_count());
        let connected = lock(&self.hub.clients).len();
        let sections = [
            (
                "Server",
                format!(
                    "redis_version:{REDIS_VERSION}\norrery_version:{version}\nredis_mode:standalone\narch_bits:{}",
                    usize::BITS
                ),
            ),
            ("Clients", format!("connected_clients:{connected}\nblocked_clients:{blocked}")),
            ("Memory", "maxmemory:0\nmaxmemory_policy:noeviction".to_owned()),
            ("Persistence", "loading:0".to_owned()),
            ("Replication", format!("role:{role}")),
            ("Cluster", "cluster_enabled:0".to_owned()),
        ];
        let is_named = |name: &str| args.rest.iter().any(|it| it.eq_ignore_ascii_case(name.as_bytes()));
        let wants_all = args.rest.is_empty() || ["all", "default", "everything"].into_iter().any(is_named);
        let wanted = sections.iter().filter(|it| wants_all || is_named(it.0));
        wanted
            .map(|(name, lines)| format!("# {name}\n{lines}\n"))
            .collect::<Vec<_>>()
            .join("\n")
            .replace('\n', "\r\n")
    }

    async fn is_superuser(&mut self) -> Step<bool> {
        let backend = self.backend();
        let catalog = backend.served.host.run(backend.served.session.catalog()).await?;
        Ok(catalog.access.is_superuser(catalog.viewer.current))
    }

    /// Those of the same role, or all for a superuser.
    async fn visible_clients(&mut self) -> Step<Vec<Arc<Client>>> {
        let sees_all = self.is_superuser().await?;
        let user = lock(&self.client.labels).user.clone();
        Ok(lock(&self.hub.clients)
            .values()
            .filter(|it| sees_all || lock(&it.labels).user == user)
            .cloned()
            .collect())
    }
}
