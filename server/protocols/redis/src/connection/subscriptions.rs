//! SUBSCRIBE, PSUBSCRIBE, their opposites, and PUBSUB.

use super::Connection;
use crate::args::Args;
use crate::commands::keys;
use crate::fault::{Answer, ensure, refused, unsupported};
use crate::limits::{LABEL_BYTES_MAX, SUBSCRIPTION_COUNT_MAX};
use crate::reply::Reply;
use crate::{Bytes, glob};
use orrery_base::task::lock;
use orrery_base::{Error, Result};
use orrery_gateway::Gateway;

/// A subscriber gets messages for at most so long after it has lost its privilege.
const CHECK_MS: u64 = 1000;

/// The index of channels, or of patterns.
fn family(args: Args<'_>) -> usize {
    args.name.starts_with('p').into()
}

impl<G: Gateway> Connection<'_, G> {
    pub(super) fn subscription_count(&self) -> usize {
        self.state.subscriptions.iter().map(|it| it.len()).sum()
    }

    /// Errors: 42501.
    pub(super) async fn check_subscriber(&mut self) -> Result<()> {
        if self.subscription_count() == 0
            || self.backend().now_ms().abs_diff(self.state.checked_ms) < CHECK_MS
        {
            return Ok(());
        }
        self.state.checked_ms = self.backend().now_ms();
        match self.run_internal(&keys::FINGERPRINTS, &[Bytes::default()]).await? {
            Reply::Error(_) => Err(Error::denied("the subscriber cannot read the keys any more")),
            _ => Ok(()),
        }
    }

    /// RESP 2 cannot tell messages from replies.
    pub(super) fn is_only_subscriber(&self) -> bool {
        !self.state.is_resp3 && self.subscription_count() > 0
    }

    pub(super) fn subscribe(&mut self, args: Args<'_>) -> Answer {
        ensure(
            self.subscription_count() + args.rest.len() <= SUBSCRIPTION_COUNT_MAX,
            refused("ERR too many subscriptions"),
        )?;
        ensure(
            args.rest.iter().all(|it| it.len() <= LABEL_BYTES_MAX),
            refused("ERR the channel or pattern is too long"),
        )?;
        let add = |name: &Bytes| {
            self.state.subscriptions[family(args)].insert(name.clone());
            lock(&self.hub.subscribers)[family(args)].add(name, &self.client);
            self.confirmation(args, Some(name))
        };
        Ok(Reply::Several(args.rest.iter().map(add).collect()))
    }

    pub(super) fn unsubscribe(&mut self, args: Args<'_>) -> Reply {
        let names = match args.rest {
            [] => self.state.subscriptions[family(args)].iter().cloned().collect(),
            names => names.to_vec(),
        };
        if names.is_empty() {
            return Reply::Several(vec![self.confirmation(args, None)]);
        }
        let remove = |name: &Bytes| {
            self.state.subscriptions[family(args)].remove(name);
            lock(&self.hub.subscribers)[family(args)].remove(name, &self.client);
            self.confirmation(args, Some(name))
        };
        Reply::Several(names.iter().map(remove).collect())
    }

    pub(super) fn unsubscribe_all(&mut self) {
        for name in ["unsubscribe", "punsubscribe"] {
            self.unsubscribe(Args { name, rest: &[] });
        }
    }

    pub(super) fn pubsub(&self, mut args: Args<'_>) -> Answer {
        let [channels, patterns] = &*lock(&self.hub.subscribers);
        Ok(match (&*args.keyword().unwrap_or_default(), args.rest) {
            ("channels", []) => Reply::array(channels.0.keys()),
            ("channels", [pattern]) if pattern.len() <= LABEL_BYTES_MAX => {
                Reply::array(channels.0.keys().filter(|it| glob::matches(pattern, it).unwrap_or(false)))
            }
            ("numsub", names) => {
                Reply::array(names.iter().flat_map(|it| [Reply::from(it), channels.of(it).count().into()]))
            }
            ("numpat", []) => patterns.0.len().into(),
            (other, _) => return Err(unsupported(args.name, other)),
        })
    }

    fn confirmation(&self, args: Args<'_>, name: Option<&Bytes>) -> Reply {
        Reply::Push(vec![args.name.into(), name.into(), self.subscription_count().into()])
    }
}
