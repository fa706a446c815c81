//! Finds separators in text, eight bytes at a time. Fields are a few bytes long, so a call of a vectorised search would take longer.

const ONES: u64 = u64::from_le_bytes([1; 8]);

/// The first index from `at` on that has one of the `wanted` bytes. If there is none, the length, or `at` if that is beyond it.
#[inline(always)]
pub fn find_any<const N: usize>(bytes: &[u8], mut at: usize, wanted: [u8; N]) -> usize {
    const { assert!(1 <= N && N <= 4) };
    while let Some(word) = bytes.get(at..).and_then(<[u8]>::first_chunk) {
        let word = u64::from_le_bytes(*word);
        // No loop: a build for size would not unroll it.
        let found = equal_bytes(word, wanted[0])
            | equal_bytes(word, wanted[1 % N])
            | equal_bytes(word, wanted[2 % N])
            | equal_bytes(word, wanted[3 % N]);
        if found != 0 {
            return at + found.trailing_zeros() as usize / 8;
        }
        at += 8;
    }
    while at < bytes.len() && wanted.iter().all(|it| *it != bytes[at]) {
        at += 1;
    }
    at
}

/// Its lowest set bit is in the first byte of `word` that equals `byte`.
#[inline(always)]
fn equal_bytes(word: u64, byte: u8) -> u64 {
    let difference = word ^ (ONES * u64::from(byte));
    difference.wrapping_sub(ONES) & !difference & (ONES << 7)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_finds_what_a_loop_finds() {
        let text = "a,-\u{1}é¬ a long stretch without any\"\0+,,end".as_bytes();
        for at in 0..text.len() + 2 {
            let expected = (at..text.len()).find(|it| b",\"\0".contains(&text[*it]));
            assert_eq!(find_any(text, at, *b",\"\0"), expected.unwrap_or(text.len().max(at)));
        }
    }
}
