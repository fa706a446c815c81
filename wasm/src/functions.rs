//! Calls JavaScript's functions. Arguments cross as a row does, and the result as a parameter does.

use crate::codec::{self, Reader};
use crate::host;
use orrerydb::{Error, Result, SqlState, Value};
use std::cell::RefCell;
use wasm_bindgen::prelude::*;

thread_local! {
    static RESULT: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// The address of `len` bytes for a function's result.
#[wasm_bindgen(js_name = resultRoom)]
pub fn result_room(len: usize) -> usize {
    RESULT.with_borrow_mut(|buffer| {
        buffer.resize(len, 0);
        buffer.as_mut_ptr() as usize
    })
}

pub(crate) fn call(number: u32, args: &[Value]) -> Result<Value> {
    let mut row = Vec::new();
    args.iter().try_for_each(|it| codec::write(&mut row, &it.into(), it.natural_type()))?;
    match host::call_function(number, row.as_ptr() as usize, args.len()) {
        Some(message) => Err(Error::new(SqlState::EXTERNAL_ROUTINE_EXCEPTION, message)),
        None => Reader(&RESULT.take()).value(),
    }
}
