//! AUTH and HELLO.

use super::Connection;
use super::admin::{REDIS_VERSION, label};
use crate::args::Args;
use crate::fault::{Answer, SYNTAX, Step, ensure, refused};
use crate::reply::{OK, Reply};
use crate::sql::Backend;
use orrery_base::task::lock;
use orrery_gateway::served::ServedSession;
use orrery_gateway::{Gateway, Login};
use sha2::{Digest, Sha256};

const DEFAULT_USER: &[u8] = b"default";

/// Each statement has one right plan, whatever the statistics say of tables that grow and shrink fast.
const SETTINGS: [(&str, &str); 8] = [
    ("application_name", "redis"),
    ("default_transaction_isolation", "repeatable read"),
    ("enable_seqscan", "off"),
    ("enable_sort", "off"),
    ("orrery.executor", "row"),
    ("orrery.max_staleness", "0"),
    ("orrery.result_cache", "off"),
    ("plan_cache_mode", "force_generic_plan"),
];

impl<G: Gateway> Connection<'_, G> {
    pub(super) async fn log_in_by_default(&mut self) -> Step {
        let needs_secret = self.gateway.needs_secret(&self.login.user, &self.login.database);
        ensure(!needs_secret, refused("NOAUTH Authentication required."))?;
        self.log_in(DEFAULT_USER, b"").await
    }

    pub(super) async fn auth(&mut self, args: Args<'_>) -> Answer {
        match args.rest {
            [secret] => self.log_in(DEFAULT_USER, secret).await?,
            [user, secret] => self.log_in(user, secret).await?,
            _ => return Err(SYNTAX),
        }
        Ok(OK)
    }

    pub(super) async fn hello(&mut self, mut args: Args<'_>) -> Answer {
        let is_resp3 = match args.rest {
            [] => self.state.is_resp3,
            _ => args.either("2", "3").or(Err(refused("NOPROTO unsupported protocol version")))?,
        };
        let (mut credentials, mut name) = (None, None);
        while !args.rest.is_empty() {
            match args.either("auth", "setname")? {
                false => credentials = Some((args.word()?, args.word()?)),
                true => name = Some(label(args.word()?)?),
            }
        }
        match credentials {
            Some((user, secret)) => self.log_in(user, secret).await?,
            None if self.backend.is_none() => self.log_in_by_default().await?,
            None => {}
        }
        if let Some(name) = name {
            lock(&self.client.labels).name = name;
        }
        self.state.is_resp3 = is_resp3;
        Ok(Reply::record([
            ("server", "redis".into()),
            ("version", REDIS_VERSION.into()),
            ("proto", Reply::Integer(if is_resp3 { 3 } else { 2 })),
            ("id", self.client.id.into()),
            ("mode", "standalone".into()),
            (
                "role",
                if self.backend().served.session.is_on_follower() { "replica" } else { "master" }.into(),
            ),
            ("modules", Reply::Array(Vec::new())),
        ]))
    }

    async fn log_in(&mut self, user: &[u8], secret: &[u8]) -> Step {
        let text = |bytes: &[u8]| {
            let text = String::from_utf8(bytes.to_vec()).ok().filter(|it| !it.contains('\0'));
            text.ok_or(refused("WRONGPASS names and passwords are UTF-8 text"))
        };
        let user = if user == DEFAULT_USER { self.login.user.clone() } else { text(user)? };
        let settings = SETTINGS.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let login = Login {
            user: user.clone(),
            database: self.login.database.clone(),
            secret: text(secret)?,
            settings,
        };
        // A secret that the rules did not check proves nothing.
        let checked = if self.gateway.needs_secret(&user, &login.database) { secret } else { b"" };
        let served = Box::pin(self.gateway.log_in(login)).await?;
        self.state.credentials = Sha256::digest([user.as_bytes(), b"\0", checked].concat()).into();
        lock(&self.client.labels).user = user;
        self.adopt(served);
        Ok(())
    }

    pub(super) fn adopt(&mut self, served: ServedSession<G::Host>) {
        lock(&self.client.inbox).mailbox = Some(served.session.mailbox().clone());
        lock(&self.hub.clients).insert(self.client.id, self.client.clone());
        self.backend = Some(Backend::new(served));
    }
}
