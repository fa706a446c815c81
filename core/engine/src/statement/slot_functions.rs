//! The SQL functions of replication slots. As in PostgreSQL, a rollback does not undo them.

use crate::state::replication::sender::{Sender, StreamRequest};
use crate::state::replication::slots::{self, NewSlot};
use crate::state::replication::{ChangeMessage, authorize};
use crate::state::settings::Settings;
use crate::statement::environment::StatementEnvironment;
use orrery_base::task::lock;
use orrery_base::{Cx, Error, Governor, Result, SqlState};
use orrery_expr::functions::{SlotAction, SlotRead};
use orrery_store::Lsn;

/// The messages of one call are held in memory.
const DECODED_BYTES_MAX: usize = 256 << 20;

/// Returns the slot's position. Errors: 42501, 25006, and those of the action.
pub(crate) async fn call(
    environment: &StatementEnvironment,
    cx: &Cx,
    name: &str,
    action: SlotAction,
) -> Result<Lsn> {
    let StatementEnvironment { db, catalog, activity, .. } = environment;
    if environment.is_time_travel {
        return Err(Error::unsupported("using a replication slot AS OF SYSTEM TIME"));
    }
    check_unrestricted(&environment.settings)?;
    authorize(db, catalog, catalog.viewer.current)?;
    match action {
        // After an ERASE it would wait for its own transaction.
        SlotAction::Create { .. } if environment.txn.has_written() => Err(Error::new(
            SqlState::ACTIVE_SQL_TRANSACTION,
            "cannot create logical replication slot in transaction that has performed writes",
        )),
        SlotAction::Create { plugin, is_temporary, is_two_phase } => slots::create(
            db,
            cx,
            activity,
            &NewSlot { name: name.to_owned(), plugin, is_temporary, is_two_phase },
        )
        .await
        .map(|it| it.0),
        SlotAction::Advance(to) => slots::advance(db, cx, activity, name, to.parse()?).await,
        SlotAction::Drop => slots::remove(db, cx, activity, name).await.map(|()| Lsn::default()),
        SlotAction::Read(read) => decode(environment, cx, name, read).await,
    }
}

/// Errors: 25006 in a session that may change nothing.
pub(crate) fn check_unrestricted(settings: &Settings) -> Result<()> {
    settings.check_may_write("use a replication slot")?;
    settings.sandbox.check_effect("use a replication slot")
}

/// Leaves whole transactions for the view `pg_decoded`. Errors: 54000.
async fn decode(environment: &StatementEnvironment, cx: &Cx, name: &str, read: SlotRead) -> Result<Lsn> {
    let StatementEnvironment { db, catalog, activity, settings, quota, .. } = environment;
    let (pairs, []) = read.options.as_chunks::<2>() else {
        return Err(Error::new(
            SqlState::INVALID_PARAMETER_VALUE,
            "options must be pairs of a name and a value",
        ));
    };
    let request = StreamRequest {
        slot: name.to_owned(),
        from: Lsn::default(),
        options: pairs.iter().cloned().map(Into::into).collect(),
    };
    let mut sender = Sender::start(db, cx, activity, catalog.clone(), settings.clone(), &request).await?;
    let mut end = db.snapshot()?.change_position(cx).await?.min(read.up_to.parse()?);
    let bytes_max =
        quota.as_ref().and_then(|it| it.user_limit_bytes()).unwrap_or(usize::MAX).min(DECODED_BYTES_MAX);
    let (mut messages, mut whole_count, mut bytes) = (Vec::new(), 0, 0);
    'reads: while sender.position() < end {
        for message in sender.read(cx, &Governor::bounded(1 << 32, bytes_max)).await? {
            let (position, is_commit) = (message.position, message.bytes[0] == b'C');
            bytes += message.bytes.len() + size_of::<ChangeMessage>();
            if position > end {
                break 'reads;
            } else if bytes > bytes_max {
                return Err(Error::new(
                    SqlState::PROGRAM_LIMIT_EXCEEDED,
                    format!("the changes take more than {bytes_max} bytes"),
                )
                .with_hint("Set upto_nchanges, or use the replication protocol."));
            }
            messages.push(message);
            whole_count = if is_commit { messages.len() } else { whole_count };
            if is_commit && (1..=whole_count as i64).contains(&read.count_max.into()) {
                end = position;
                break 'reads;
            }
        }
    }
    messages.truncate(whole_count);
    if read.consumes {
        sender.confirm(end);
        sender.store_position(cx).await?;
    }
    lock(&activity.slots).decoded = messages;
    Ok(end)
}
