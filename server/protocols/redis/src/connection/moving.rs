//! Moves a connection from a cluster's follower to the leader, at its first command that needs the leader.
//!
//! Forwarding its statements would not do: the queue of writes, watches, channels and blocked commands are in the leader's memory.
//! A connection on a follower has none of these yet, so little state moves.

use super::Connection;
use super::dispatch::Multi;
use crate::commands::{self, Access};
use crate::hub::{Credentials, Hub};
use crate::reply::Reply;
use crate::request::violation;
use crate::transaction::Call;
use orrery_base::codec::{Bytes, Stored};
use orrery_base::task::lock;
use orrery_base::{Result, stored};
use orrery_gateway::served::ServedSession;
use orrery_gateway::{Gateway, Login, Moved};

/// What the leader needs to go on with a connection.
struct Image {
    credentials: Credentials,
    db: i64,
    is_resp3: bool,
    is_silent: bool,
    skipped_count: u8,
    multi: Option<MultiImage>,
    address: String,
    user: String,
    name: String,
    library: String,
    library_version: String,
    /// The requests that are not answered yet.
    input: Bytes,
}
stored!(Image {
    credentials,
    db,
    is_resp3,
    is_silent,
    skipped_count,
    multi,
    address,
    user,
    name,
    library,
    library_version,
    input
});

struct MultiImage {
    /// The name and the arguments of each.
    calls: Vec<(String, Vec<Bytes>)>,
    byte_count: usize,
    has_failed: bool,
}
stored!(MultiImage { calls, byte_count, has_failed });

/// On the leader, goes on with a connection from the `state` that [`Gateway::move_to_leader`] was given. Otherwise as [`super::serve`].
pub async fn resume<G: Gateway>(
    gateway: G,
    hub: &Hub,
    login: Login,
    served: ServedSession<G::Host>,
    state: Vec<u8>,
) -> Result<()> {
    let mut connection = Connection::new(gateway, hub, login);
    Image::from_bytes(&state)
        .and_then(|image| connection.restore(image))
        .ok_or_else(|| violation("malformed state of a connection"))?;
    drop(state);
    connection.adopt(served);
    connection.converse().await
}

/// Whether a command that only reads the keys uses what each node keeps for itself. Writers use the leader's.
fn uses_hub(call: &Call) -> bool {
    let has_subcommand =
        |name: &str| call.args.first().is_some_and(|word| word.eq_ignore_ascii_case(name.as_bytes()));
    matches!(call.command.name, "script" | "eval_ro" | "evalsha_ro")
        || call.command.name == "config" && (has_subcommand("set") || has_subcommand("get"))
}

impl<G: Gateway> Connection<'_, G> {
    pub(super) fn must_move_for(&self, call: &Call) -> bool {
        self.backend.as_ref().is_some_and(|backend| backend.served.session.is_on_follower())
            // What it has from a time when this node led cannot move.
            && self.state.watched.is_empty()
            && self.subscription_count() == 0
            && (commands::stream_reads::variant(call).access >= Access::Leader || uses_hub(call))
    }

    /// `call` is the first request for the leader. Errors: those of [`Gateway::move_to_leader`].
    pub(super) async fn move_to_leader(&mut self, call: &Call) -> Result<Moved> {
        assert!(
            self.state.pending.is_empty() && self.state.output.is_empty(),
            "all earlier requests are answered"
        );
        let state = self.image(call).to_bytes();
        let backend = self.backend.as_mut().expect("commands run only after a login");
        self.gateway.move_to_leader(&mut backend.served, state).await
    }

    fn image(&self, call: &Call) -> Image {
        let state = &self.state;
        let labels = lock(&self.client.labels);
        // A request has the form of a reply that is an array of strings.
        let words = [call.command.name.as_bytes().into()].into_iter().chain(call.args.iter().cloned());
        let mut input = Vec::new();
        Reply::Array(words.map(Reply::Bulk).collect()).encode(false, &mut input);
        input.extend_from_slice(state.decoder.unread());
        let call_image =
            |call: &Call| (call.command.name.to_owned(), call.args.iter().cloned().map(Bytes).collect());
        Image {
            credentials: state.credentials,
            db: state.db,
            is_resp3: state.is_resp3,
            is_silent: state.is_silent,
            skipped_count: state.skipped_count,
            multi: state.multi.as_ref().map(|multi| MultiImage {
                calls: multi.calls.iter().map(call_image).collect(),
                byte_count: multi.byte_count,
                has_failed: multi.has_failed,
            }),
            address: labels.address.clone(),
            user: labels.user.clone(),
            name: labels.name.clone(),
            library: labels.library.clone(),
            library_version: labels.library_version.clone(),
            input: Bytes(input.into()),
        }
    }

    /// Returns `None` if it does not know a queued command.
    fn restore(&mut self, image: Image) -> Option<()> {
        let state = &mut self.state;
        if let Some(MultiImage { calls, byte_count, has_failed }) = image.multi {
            let call = |(name, args): (String, Vec<Bytes>)| {
                let args = args.into_iter().map(|Bytes(arg)| arg).collect();
                Some(Call { command: commands::find(name.as_bytes()).ok()?, db: image.db, args })
            };
            state.multi = Some(Multi {
                calls: calls.into_iter().map(call).collect::<Option<_>>()?,
                byte_count,
                has_failed,
            });
        }
        state.credentials = image.credentials;
        state.db = image.db;
        state.is_resp3 = image.is_resp3;
        state.is_silent = image.is_silent;
        state.skipped_count = image.skipped_count;
        let Bytes(input) = image.input;
        state.decoder.buffer().extend_from_slice(&input);
        let mut labels = lock(&self.client.labels);
        labels.address = image.address;
        labels.user = image.user;
        labels.name = image.name;
        labels.library = image.library;
        labels.library_version = image.library_version;
        labels.db = image.db;
        Some(())
    }
}
