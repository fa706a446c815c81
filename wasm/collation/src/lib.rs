//! `collation.wasm`, which `wasm/js/collation.js` loads. It imports nothing. Texts come in and keys go out through one buffer.
#![allow(unsafe_code, reason = "exported names are unsafe attributes")]

use std::cell::RefCell;

type SortKey = Box<dyn Fn(&str) -> Vec<u8>>;

thread_local! {
    static BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    static COLLATORS: RefCell<Vec<SortKey>> = const { RefCell::new(Vec::new()) };
}

/// Gives the buffer this length, and returns its address.
// SAFETY: nothing else in the module has this name.
#[unsafe(no_mangle)]
pub extern "C" fn buffer(length: usize) -> *mut u8 {
    BUFFER.with_borrow_mut(|bytes| {
        bytes.resize(length, 0);
        bytes.as_mut_ptr()
    })
}

/// Makes a collator for the language tag in the buffer, and returns its number, from 1. It returns 0 if there is none.
// SAFETY: nothing else in the module has this name.
#[unsafe(no_mangle)]
pub extern "C" fn new_collator() -> usize {
    let Some(sort_key) = orrery_collation::sort_key_for(&String::from_utf8_lossy(&BUFFER.take())) else {
        return 0;
    };
    COLLATORS.with_borrow_mut(|collators| {
        collators.push(Box::new(sort_key));
        collators.len()
    })
}

/// Replaces the text in the buffer by its key, and returns the key's length.
// SAFETY: nothing else in the module has this name.
#[unsafe(no_mangle)]
pub extern "C" fn sort_key(collator: usize) -> usize {
    BUFFER.with_borrow_mut(|bytes| {
        *bytes = COLLATORS.with_borrow(|collators| collators[collator - 1](&String::from_utf8_lossy(bytes)));
        bytes.len()
    })
}
