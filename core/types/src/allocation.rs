//! Fallible allocation for long values. Rust aborts the process when memory runs out, so code that needs much reserves it here
//! first, and only the statement fails.

use orrery_base::limits::VALUE_BYTES_MAX;
use orrery_base::{Error, Result, SqlState};

pub use orrery_base::governor::{check_available as check, out_of_memory};

/// Reserves space for more items in a list. Errors: 53200; it is as it was then.
pub fn reserve_items<T>(items: &mut Vec<T>, more: usize) -> Result<()> {
    items.try_reserve(more).map_err(|_| out_of_memory())
}

/// Reserves space for more bytes in a buffer that grows. Errors: 53200; it is as it was then.
#[inline]
pub fn reserve(bytes: &mut Vec<u8>, more: usize) -> Result<()> {
    if bytes.capacity() - bytes.len() >= more {
        return Ok(());
    }
    let outcome = bytes.try_reserve(more).or_else(|_| bytes.try_reserve_exact(more));
    outcome.map_err(|_| out_of_memory())
}

/// Reserves space for more bytes in a text that becomes one value. Errors: 54000 beyond 1 GiB, 53200.
#[inline]
pub fn grow(text: &mut String, more: usize) -> Result<()> {
    if text.len().saturating_add(more) >= VALUE_BYTES_MAX {
        let message = "a text of more than 1 GiB";
        return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    if text.capacity() - text.len() >= more {
        return Ok(());
    }
    let outcome = text.try_reserve(more).or_else(|_| text.try_reserve_exact(more));
    outcome.map_err(|_| out_of_memory())
}

/// Appends to such a text. Errors: as [`grow`].
#[inline]
pub fn append(text: &mut String, part: &str) -> Result<()> {
    grow(text, part.len())?;
    text.push_str(part);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_cannot_be_had_is_an_error() {
        assert!(check(isize::MAX as usize / 2).is_err());
        assert!(check(64 << 20).is_ok());
        let mut bytes = vec![1, 2];
        assert!(reserve(&mut bytes, isize::MAX as usize / 2).is_err());
        assert_eq!(bytes, [1, 2]);
        let mut text = String::from("a");
        assert_eq!(grow(&mut text, VALUE_BYTES_MAX).unwrap_err().code(), SqlState::PROGRAM_LIMIT_EXCEEDED);
        append(&mut text, "b").unwrap();
        assert_eq!(text, "ab");
    }
}
