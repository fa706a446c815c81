//! A change stream or a live query. Nothing here waits: `js/poller.js` polls after the calls that may have committed.

use crate::codec;
use crate::host::thrown;
use orrerydb::{Events, Result, SqlType, ValueRef};
use std::time::{Duration, SystemTime};
use wasm_bindgen::prelude::*;

/// See the module.
#[wasm_bindgen]
pub struct Subscription {
    inner: orrerydb::Subscription,
    buffer: Vec<u8>,
}

impl Subscription {
    pub(crate) fn new(inner: orrerydb::Subscription) -> Subscription {
        Subscription { inner, buffer: Vec::new() }
    }

    /// Writes the number of columns, and the name and type of each. Then for each event its operation, position, time, index and rows.
    fn write(&mut self, Events { fields, changes }: &Events) -> Result<usize> {
        self.buffer = Vec::new();
        let mut count = 0;
        let mut put = |value: ValueRef<'_>, ty| {
            count += 1;
            codec::write(&mut self.buffer, &value, ty)
        };
        put(ValueRef::Int4(fields.len() as i32), SqlType::Int4)?;
        for field in fields.iter() {
            put(ValueRef::Text(&field.name), SqlType::Text)?;
            put(ValueRef::Text(&field.ty.to_string()), SqlType::Text)?;
        }
        for change in changes {
            let time = change.commit_time.and_then(|it| it.duration_since(SystemTime::UNIX_EPOCH).ok());
            put(ValueRef::Text(change.operation.name()), SqlType::Text)?;
            put(change.position.as_deref().map_or(ValueRef::Null, ValueRef::Text), SqlType::Text)?;
            put(
                time.map_or(ValueRef::Null, |it| ValueRef::Timestamptz(it.as_micros() as i64)),
                SqlType::Timestamptz,
            )?;
            put(ValueRef::Int4(change.index as i32), SqlType::Int4)?;
            for row in [&change.old, &change.new] {
                put(ValueRef::Bool(row.is_some()), SqlType::Bool)?;
                if let Some(row) = row {
                    row.values()?
                        .iter()
                        .zip(fields.iter())
                        .try_for_each(|(value, field)| put(value.into(), field.ty))?;
                }
            }
        }
        Ok(count)
    }
}

#[wasm_bindgen]
impl Subscription {
    /// How many values are now at [`Subscription::address`]; 0 if there are no events.
    pub fn poll(&mut self) -> Result<usize, JsValue> {
        if !self.inner.is_due() {
            return Ok(0);
        }
        self.inner
            .poll(Duration::ZERO)
            .and_then(|events| events.map_or(Ok(0), |it| self.write(&it)))
            .map_err(thrown)
    }

    /// Of the last poll's values.
    pub fn address(&self) -> usize {
        self.buffer.as_ptr() as usize
    }

    /// Where a stream resumes after all that was polled.
    pub fn position(&self) -> Option<String> {
        self.inner.position().map(str::to_owned)
    }
}
