//! The events of a subscription on their way to an attached process.

use super::Columns;
use super::codec::{Codec, as_tuple, malformed};
use orrery_base::Result;
use orrery_base::codec::Stored;
use orrery_engine::Field;
use orrery_engine::subscription::Events;
use orrery_types::text::FormatSettings;

/// The result of [`super::Call::Poll`].
pub struct Polled {
    pub format: FormatSettings,
    fields: Vec<Field>,
    /// `None` if nothing came in time.
    rows: Option<Columns>,
    /// With the remaining fields of [`Events`].
    events: Vec<u8>,
}

as_tuple! {
    Polled { format: FormatSettings, fields: Vec<Field>, rows: Option<Columns>, events: Vec<u8> }
}

impl Polled {
    pub(crate) fn new(events: Option<Events>, format: FormatSettings) -> Result<Polled> {
        let Some(Events { fields, rows, events, position, is_behind }) = events else {
            return Ok(Polled { format, fields: Vec::new(), rows: None, events: Vec::new() });
        };
        let rows = Some(Columns::of(&rows, fields.iter().map(|it| it.ty).collect())?);
        Ok(Polled { format, fields, rows, events: (events, (position, is_behind)).to_bytes() })
    }

    /// Errors: 08P01.
    pub fn events(&self) -> Result<Option<Events>> {
        let Some(rows) = &self.rows else { return Ok(None) };
        let (events, (position, is_behind)) = Stored::from_bytes(&self.events).ok_or_else(malformed)?;
        Ok(Some(Events { fields: self.fields.clone(), rows: rows.batch()?, events, position, is_behind }))
    }
}
