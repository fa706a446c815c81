//! Row keys that compare like their bytes, and need no allocation if they are short.

const HEAD_BYTES: usize = 15;

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowKey {
    /// The first bytes, padded with zeros, then their count.
    head: u128,
    tail: Option<Box<[u8]>>,
}

impl RowKey {
    pub fn new(bytes: &[u8]) -> Self {
        let (first, tail) = bytes.split_at(bytes.len().min(HEAD_BYTES));
        let mut head = [0; HEAD_BYTES + 1];
        head[..first.len()].copy_from_slice(first);
        head[HEAD_BYTES] = first.len() as u8;
        RowKey { head: u128::from_be_bytes(head), tail: (!tail.is_empty()).then(|| tail.into()) }
    }

    pub fn write(&self, into: &mut Vec<u8>) {
        into.extend_from_slice(&self.head.to_be_bytes()[..self.head_length()]);
        into.extend_from_slice(self.tail.as_deref().unwrap_or_default());
    }

    pub fn to_vec(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.write(&mut bytes);
        bytes
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<RowKey>() + self.tail.as_ref().map_or(0, |it| it.len())
    }

    fn head_length(&self) -> usize {
        usize::from(self.head as u8)
    }

    fn shift(&self) -> usize {
        8 * (HEAD_BYTES + 1 - self.head_length().max(1))
    }

    /// How much greater `next` is as a number, if both are short and equally long.
    pub(super) fn distance(&self, next: &RowKey) -> Option<u64> {
        let is_alike = self.tail.is_none() && next.tail.is_none() && self.head_length() == next.head_length();
        u64::try_from(next.head.checked_sub(self.head).filter(|_| is_alike)? >> self.shift()).ok()
    }

    /// The inverse of [`RowKey::distance`].
    pub(super) fn advance(&mut self, distance: u64) {
        self.head = self.head.wrapping_add(u128::from(distance) << self.shift());
    }
}
