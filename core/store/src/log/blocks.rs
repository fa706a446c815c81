//! Reads the column blocks that a load logs in place of its rows. A block describes itself, so that takes no catalog.

use orrery_base::limits::{INLINE_VALUE_BYTES_MAX, KEY_BYTES_MAX};
use orrery_base::{Error, Result};
use orrery_column::Block;

/// Gives the key and the value of each row of a packed block. Errors: XX001, those of `each`.
pub fn for_each_row(packed: &[u8], mut each: impl FnMut(&[u8], &[u8]) -> Result<()>) -> Result<()> {
    let malformed = || Error::corrupt("a log frame holds a malformed column block");
    let mut bytes = vec![0; orrery_column::unpacked_len(packed).ok_or_else(malformed)?];
    orrery_column::unpack(packed, &mut bytes).ok_or_else(malformed)?;
    Block::verify(&bytes).map_err(|_| malformed())?;
    let (block, mut key, mut value) = (Block::new(&bytes), Vec::new(), Vec::new());
    for row in 0..block.row_count() {
        key.clear();
        value.clear();
        block.key_into(row, &mut key);
        block.value_into(row, &mut value);
        if key.len() > KEY_BYTES_MAX || value.len() > INLINE_VALUE_BYTES_MAX {
            return Err(malformed());
        }
        each(&key, &value)?;
    }
    Ok(())
}
