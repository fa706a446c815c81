//! The commands of a connection with `replication=database`. It runs SQL as well, SHOW included.

mod command;
mod stream;

use super::{Backend, Host, Step};
use crate::channel::Transport;
use crate::frontend::Formats;
use crate::output::RowLayout;
pub(super) use command::Command;
use orrery_base::{Result, SqlState, governor};
use orrery_engine::{CreatedSlot, Field};
use orrery_types::SqlType;
use orrery_types::datum::Datum;

/// How often DROP_REPLICATION_SLOT … WAIT tries again.
const DROP_RETRY_MICROS: u64 = 20_000;

/// What only a replication connection has.
#[derive(Default)]
pub(super) struct Replication {
    /// Keeps an exported snapshot until the next query.
    pub(super) created: Option<CreatedSlot>,
}

impl<T: Transport, H: Host> Backend<T, H> {
    pub(super) async fn replicate(&mut self, command: Command) -> Step {
        self.admit_command().await?;
        let text = |it: String| Datum::Text(it.into());
        let tag = match command {
            Command::IdentifySystem => {
                let (id, end, name) = self.served.host.run(self.served.session.identify_system()).await?;
                self.send_row([
                    ("systemid", text(id.to_string())),
                    ("timeline", Datum::Int4(1)),
                    ("xlogpos", text(end.to_string())),
                    ("dbname", text(name)),
                ])?;
                "IDENTIFY_SYSTEM"
            }
            Command::CreateSlot(slot, snapshot) => {
                let created =
                    self.served.host.run(self.served.session.create_slot(slot.clone(), snapshot)).await?;
                self.send_row([
                    ("slot_name", text(slot.name)),
                    ("consistent_point", text(created.position.to_string())),
                    ("snapshot_name", created.snapshot_name.clone().map_or(Datum::Null, text)),
                    ("output_plugin", text(slot.plugin)),
                ])?;
                self.replication.get_or_insert_default().created = Some(created);
                "CREATE_REPLICATION_SLOT"
            }
            Command::DropSlot { name, waits } => {
                self.drop_slot(name, waits).await.map(|()| "DROP_REPLICATION_SLOT")?
            }
            Command::Start(request) => self.stream(request).await.map(|()| "START_REPLICATION")?,
        };
        self.channel.output.command_complete(tag);
        Ok(())
    }

    /// Holds a command to the rules of a query: a failed block, rate limits, and the end of a token.
    async fn admit_command(&mut self) -> Result<()> {
        let query = self.served.session.prepare("SELECT")?;
        self.served.session.check_usable_for(&query)?;
        self.served.host.pace(&self.served.session, &query).await
    }

    async fn drop_slot(&mut self, name: String, waits: bool) -> Step {
        let cancel_count = self.served.session.mailbox().cancel_count();
        loop {
            match self.served.host.run(self.served.session.drop_slot(name.clone())).await {
                Err(error) if waits && error.code() == SqlState::OBJECT_IN_USE => self.served.release(),
                outcome => return Ok(outcome?),
            }
            self.served.host.sleep(DROP_RETRY_MICROS).await;
            self.check_not_cancelled(cancel_count)?;
        }
    }

    fn check_not_cancelled(&self, cancel_count: u64) -> Result<()> {
        if self.served.session.mailbox().cancel_count() == cancel_count {
            Ok(())
        } else {
            Err(governor::cancelled())
        }
    }

    fn send_row(&mut self, row: [(&str, Datum); 4]) -> Result<()> {
        let fields = row.each_ref().map(|(name, it)| Field {
            name: (*name).to_owned(),
            ty: if it.is_null() { SqlType::Text } else { it.natural_type() },
        });
        let layout = RowLayout { fields: &fields, formats: &Formats::TEXT, settings: self.settings.format };
        self.channel.output.row_description(Some(&fields), None, Some(layout.formats));
        self.channel.output.data_row(layout, |index| Ok(row[index].1.clone()))
    }
}
