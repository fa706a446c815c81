//! Finds a literal in many texts by one SIMD search through all their bytes.

/// For each text, whether the literal begins in it. It may end in a later one. Text `i` is `bytes[offsets[i]..offsets[i + 1]]`.
///
/// # Panics
/// If the literal is empty.
pub fn begins_in(literal: &str, offsets: &[i32], bytes: &[u8]) -> Vec<bool> {
    assert!(!literal.is_empty(), "an empty literal begins in no text's bytes");
    let count = offsets.len() - 1;
    let (finder, bytes) = (memchr::memmem::Finder::new(literal), &bytes[..offsets[count] as usize]);
    let (mut has_it, mut row) = (vec![false; count], 0);
    while let Some(found) = finder.find(&bytes[offsets[row] as usize..]) {
        let at = offsets[row] + found as i32;
        row += offsets[row + 1..].iter().take_while(|end| **end <= at).count();
        has_it[row] = true;
        row += 1;
    }
    has_it
}
