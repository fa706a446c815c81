//! Packets: their framing, and the integers and strings in them (MYSQL3).

use crate::errors::violation;
use orrery_base::{Error, Result, SqlState};
use orrery_gateway::Transport;

/// A frame of this length is continued by the next one.
const FRAME_BYTES_MAX: usize = 0xff_ffff;
const HEADER_BYTES: usize = 4;
/// The output is sent when it reaches this size.
const SEND_BYTES: usize = 64 << 10;
/// What a buffer keeps between commands.
const IDLE_BYTES: usize = 16 << 10;

pub(crate) struct Channel<T> {
    pub(crate) transport: T,
    pub(crate) input: Vec<u8>,
    pub(crate) output: Output,
    /// A send was begun and not finished, so nothing more can be said.
    pub(crate) is_torn: bool,
}

impl<T: Transport> Channel<T> {
    pub(crate) fn new(transport: T) -> Self {
        Channel { transport, input: Vec::new(), output: Output::default(), is_torn: false }
    }

    /// Reads the next packet. Errors: 08006, 08P01; 08000 beyond `bytes_max`.
    pub(crate) async fn receive(&mut self, bytes_max: usize) -> Result<Vec<u8>> {
        let mut packet = Vec::new();
        self.output.bytes.shrink_to(IDLE_BYTES);
        loop {
            self.fill(HEADER_BYTES).await?;
            let length = Reader(&self.input).integer(3)? as usize;
            if self.input[3] != self.output.next_sequence() {
                return Err(violation("packets out of order"));
            }
            if packet.len() + length > bytes_max {
                return Err(Error::new(
                    SqlState::CONNECTION_EXCEPTION,
                    format!("a packet has more than {bytes_max} bytes"),
                ));
            }
            self.fill(HEADER_BYTES + length).await?;
            packet.extend_from_slice(&self.input[HEADER_BYTES..][..length]);
            self.input.drain(..HEADER_BYTES + length);
            if length < FRAME_BYTES_MAX {
                self.input.shrink_to(IDLE_BYTES);
                return Ok(packet);
            }
        }
    }

    pub(crate) async fn flush(&mut self) -> Result<()> {
        if !self.output.bytes.is_empty() {
            self.is_torn = true;
            self.transport.send(&self.output.bytes).await?;
            self.is_torn = false;
            self.output.bytes.clear();
        }
        Ok(())
    }

    async fn fill(&mut self, count: usize) -> Result<()> {
        while self.input.len() < count {
            self.input.reserve(count.clamp(1 << 10, 256 << 10));
            self.transport.receive(&mut self.input).await?;
        }
        Ok(())
    }
}

/// Whole packets that wait to be sent.
#[derive(Default)]
pub(crate) struct Output {
    bytes: Vec<u8>,
    /// The number of the next frame, in either direction.
    pub(crate) sequence: u8,
}

impl Output {
    pub(crate) fn packet<T>(&mut self, write: impl FnOnce(&mut Vec<u8>) -> T) -> T {
        let start = self.bytes.len();
        self.bytes.extend([0; HEADER_BYTES]);
        let outcome = write(&mut self.bytes);
        let length = self.bytes.len() - start - HEADER_BYTES;
        let header = self.header(length.min(FRAME_BYTES_MAX));
        self.bytes[start..][..HEADER_BYTES].copy_from_slice(&header);
        if length >= FRAME_BYTES_MAX {
            let rest = self.bytes.split_off(start + HEADER_BYTES + FRAME_BYTES_MAX);
            let (frames, remainder) = rest.as_chunks::<FRAME_BYTES_MAX>();
            for frame in frames.iter().map(|frame| frame.as_slice()).chain([remainder]) {
                let header = self.header(frame.len());
                self.bytes.extend(header);
                self.bytes.extend_from_slice(frame);
            }
        }
        outcome
    }

    pub(crate) fn is_full(&self) -> bool {
        self.bytes.len() >= SEND_BYTES
    }

    pub(crate) fn position(&self) -> (usize, u8) {
        (self.bytes.len(), self.sequence)
    }

    /// Takes back the packets since a position. None of them may have been sent.
    pub(crate) fn rewind(&mut self, (length, sequence): (usize, u8)) {
        self.bytes.truncate(length);
        self.sequence = sequence;
    }

    fn header(&mut self, length: usize) -> [u8; HEADER_BYTES] {
        (length as u32 | u32::from(self.next_sequence()) << 24).to_le_bytes()
    }

    fn next_sequence(&mut self) -> u8 {
        let next = self.sequence.wrapping_add(1);
        std::mem::replace(&mut self.sequence, next)
    }
}

/// Writes a length-encoded integer.
pub(crate) fn put_length(out: &mut Vec<u8>, value: u64) {
    let (marker, width) = match value {
        0..0xfb => return out.push(value as u8),
        0xfb..0x1_0000 => (0xfc, 2),
        0x1_0000..0x100_0000 => (0xfd, 3),
        _ => (0xfe, 8),
    };
    out.push(marker);
    out.extend_from_slice(&value.to_le_bytes()[..width]);
}

/// Writes a length-encoded string.
pub(crate) fn put_string(out: &mut Vec<u8>, bytes: &[u8]) {
    put_length(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// The rest of a packet. Each method answers 08P01 where too few bytes are left.
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn bytes(&mut self, count: usize) -> Result<&'a [u8]> {
        self.0.split_off(..count).ok_or_else(|| violation("a packet is too short"))
    }

    /// A little-endian integer of so many bytes.
    pub(crate) fn integer(&mut self, width: usize) -> Result<u64> {
        Ok(self.bytes(width)?.iter().rfold(0, |sum, &byte| sum << 8 | u64::from(byte)))
    }

    /// A length-encoded string.
    pub(crate) fn string(&mut self) -> Result<&'a [u8]> {
        let length = match self.integer(1)? {
            0xfc => self.integer(2)?,
            0xfd => self.integer(3)?,
            0xfe => self.integer(8)?,
            short => short,
        };
        self.bytes(usize::try_from(length).unwrap_or(usize::MAX))
    }

    /// The text before the next zero, or before the end. Errors: 22021.
    pub(crate) fn terminated(&mut self) -> Result<&'a str> {
        let text = self.bytes(self.0.iter().position(|it| *it == 0).unwrap_or(self.0.len()))?;
        self.0.split_off_first();
        orrery_types::text::from_utf8(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_round_trip_at_each_width() {
        for length in [0, 250, 251, 0xffff, 0x1_0000, 0x100_0000] {
            let mut out = Vec::new();
            put_string(&mut out, &vec![7; length]);
            assert_eq!(Reader(&out).string().unwrap().len(), length);
            assert!(Reader(&out[..out.len() - 1]).string().is_err());
        }
    }

    #[test]
    fn a_full_frame_is_followed_by_an_empty_one() {
        let mut output = Output::default();
        output.packet(|out| out.extend_from_slice(&vec![7; FRAME_BYTES_MAX]));
        assert!(output.bytes.starts_with(&[0xff, 0xff, 0xff, 0, 7]));
        assert!(output.bytes.ends_with(&[7, 0, 0, 0, 1]));
    }
}
