//! C's functions as SQL's, and notices.

#![allow(unsafe_code, reason = "functions of C's interface: unmangled names, pointers that raw.rs follows")]
#![allow(non_camel_case_types, reason = "the names in C")]

use crate::api_connection::{Context, connection, orrery_connection};
use crate::error::{Stop, c_text, guard, orrery_status};
use crate::raw;
use orrerydb::{Error, SqlState, Value};
use std::cell::RefCell;
use std::ffi::{c_char, c_void};

/// An argument of a function. It is valid until the function returns.
#[repr(C)]
pub struct orrery_argument {
    /// The bytes of a `bytea`, or the text of any other value, followed by a NUL byte. NULL for SQL's NULL.
    pub text: *const c_char,
    /// How many bytes, without the NUL byte.
    pub len: usize,
    /// The value of an integer or a boolean, otherwise 0.
    pub integer: i64,
    /// The value of a floating-point number or an integer, otherwise 0.
    pub real: f64,
}

/// A scalar function. It gives its result to one of `orrery_result_*`; without that, the result is NULL.
pub type orrery_function =
    Option<unsafe extern "C" fn(context: *mut c_void, count: usize, args: *const orrery_argument)>;

/// A message of `RAISE` below the level of an exception.
#[repr(C)]
pub struct orrery_notice {
    /// "DEBUG", "LOG", "INFO", "NOTICE" or "WARNING".
    pub severity: *const c_char,
    /// Five characters.
    pub sqlstate: *const c_char,
    /// Never NULL.
    pub message: *const c_char,
    /// NULL when there is none.
    pub detail: *const c_char,
    /// NULL when there is none.
    pub hint: *const c_char,
}

/// Receives a notice, which is valid until it returns.
pub type orrery_notice_receiver =
    Option<unsafe extern "C" fn(context: *mut c_void, notice: *const orrery_notice)>;

thread_local! {
    /// The result of the function that runs on this thread.
    static RESULT: RefCell<Option<orrerydb::Result<Value>>> = const { RefCell::new(None) };
}

fn terminated(value: &Value) -> Vec<u8> {
    let mut bytes = match value {
        Value::Null => Vec::new(),
        Value::Bytea(bytes) => bytes.to_vec(),
        other => orrerydb::format_value(other, other.natural_type()).into_bytes(),
    };
    bytes.push(0);
    bytes
}

fn argument(value: &Value, bytes: &[u8]) -> orrery_argument {
    let integer = match *value {
        Value::Bool(it) => it.into(),
        Value::Int2(it) => it.into(),
        Value::Int4(it) => it.into(),
        Value::Int8(it) => it,
        _ => 0,
    };
    let real = match *value {
        Value::Float4(it) => it.into(),
        Value::Float8(it) => it,
        _ => integer as f64,
    };
    orrery_argument {
        text: if value.is_null() { std::ptr::null() } else { bytes.as_ptr().cast() },
        len: bytes.len() - 1,
        integer,
        real,
    }
}

/// Lets the connection's statements call `function`. `signature` is written as in CREATE FUNCTION: "slug(text) RETURNS text STRICT".
///
/// # Safety
/// `signature` is NULL or a text that ends with a NUL byte. `function` may be called with `context`, by whichever thread runs a
/// statement, until the connection is closed. It must not use that connection or its statements.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn orrery_create_function(
    connection: *mut orrery_connection,
    signature: *const c_char,
    function: orrery_function,
    context: *mut c_void,
) -> orrery_status {
    guard(|| {
        // SAFETY: this function's contract.
        let signature = unsafe { raw::text(signature)? };
        let (function, context) = (function.ok_or(Stop::Misuse("the function is NULL"))?, Context(context));
        let call = move |values: &[Value]| {
            let (context, texts): (&Context, _) = (&context, Vec::from_iter(values.iter().map(terminated)));
            let args = Vec::from_iter(values.iter().zip(&texts).map(|(value, text)| argument(value, text)));
            let outer = RESULT.replace(Some(Ok(Value::Null)));
            // SAFETY: this function's contract; `args` and `texts` outlive the call.
            unsafe { function(context.0, args.len(), args.as_ptr()) };
            RESULT.replace(outer).unwrap_or(Ok(Value::Null))
        };
        self::connection(connection)?.with(|it| it.create_function(signature, call))?;
        Ok(orrery_status::ORRERY_OK)
    })
}

/// A result that cannot be read fails the statement too, which would otherwise go on with NULL.
fn set_result(read: impl FnOnce() -> Result<orrerydb::Result<Value>, Stop>) -> orrery_status {
    guard(|| {
        RESULT.with_borrow_mut(|result| {
            let result = result.as_mut().ok_or(Stop::Misuse("no function is running on this thread"))?;
            *result = Err(Error::new(
                SqlState::EXTERNAL_ROUTINE_EXCEPTION,
                "the function's result is a NULL pointer or not UTF-8",
            ));
            *result = read()?;
            Ok(orrery_status::ORRERY_OK)
        })
    })
}

/// Gives the running function's result: an integer, or 0 or 1 for a boolean.
#[unsafe(no_mangle)]
pub extern "C" fn orrery_result_int64(value: i64) -> orrery_status {
    set_result(|| Ok(Ok(Value::integer(value))))
}

/// Gives the running function's result: a floating-point number.
#[unsafe(no_mangle)]
pub extern "C" fn orrery_result_double(value: f64) -> orrery_status {
    set_result(|| Ok(Ok(value.into())))
}

/// Gives the running function's result: the text of a value of its result type. It is copied.
///
/// # Safety
/// `text` is NULL or a text that ends with a NUL byte.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn orrery_result_text(text: *const c_char) -> orrery_status {
    // SAFETY: this function's contract.
    set_result(|| Ok(Ok(unsafe { raw::text(text)? }.into())))
}

/// Gives the running function's result: a `bytea`. It is copied.
///
/// # Safety
/// `bytes` is NULL or points at `len` bytes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn orrery_result_bytes(bytes: *const u8, len: usize) -> orrery_status {
    // SAFETY: this function's contract.
    set_result(|| Ok(Ok(unsafe { raw::bytes(bytes, len)? }.to_vec().into())))
}

/// Makes the running function fail with SQLSTATE 38000.
///
/// # Safety
/// `message` is NULL or a text that ends with a NUL byte.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn orrery_result_error(message: *const c_char) -> orrery_status {
    // SAFETY: this function's contract.
    set_result(|| Ok(Err(Error::new(SqlState::EXTERNAL_ROUTINE_EXCEPTION, unsafe { raw::text(message)? }))))
}

/// Calls `receiver` for each notice that routines have raised since the last call, oldest first. NULL discards them.
///
/// # Safety
/// `receiver` is NULL or a function that may be called with `context`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn orrery_take_notices(
    connection: *mut orrery_connection,
    receiver: orrery_notice_receiver,
    context: *mut c_void,
) -> orrery_status {
    guard(|| {
        for orrerydb::Notice { severity, report, .. } in
            self::connection(connection)?.with(|it| it.take_notices())?
        {
            let Some(receiver) = receiver else { break };
            let texts = [
                Some(severity),
                Some(report.code().as_str()),
                Some(report.message()),
                report.detail(),
                report.hint(),
            ]
            .map(|it| it.map(c_text));
            let [severity, sqlstate, message, detail, hint] =
                texts.each_ref().map(|it| it.as_ref().map_or(std::ptr::null(), |it| it.as_ptr()));
            // SAFETY: this function's contract; `texts` outlives the call.
            unsafe { receiver(context, &orrery_notice { severity, sqlstate, message, detail, hint }) };
        }
        Ok(orrery_status::ORRERY_OK)
    })
}
