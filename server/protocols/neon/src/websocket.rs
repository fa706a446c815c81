//! A server's side of RFC 6455, for a stream of bytes in binary messages. Payloads are passed on as they arrive, so a frame of any length
//! takes no memory here. That is why this is no library: those hold a whole message, also before a login.

use base64::prelude::{BASE64_STANDARD, Engine};
use sha1::{Digest, Sha1};

const CONTINUATION: u8 = 0;
const TEXT: u8 = 1;
const BINARY: u8 = 2;
const CLOSE: u8 = 8;
const PING: u8 = 9;
const PONG: u8 = 10;
const FINAL: u8 = 0x80;
const MASKED: u8 = 0x80;
const RESERVED: u8 = 0x70;
const CONTROL_BYTES_MAX: u8 = 125;

/// The status of a close frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Close {
    Normal = 1000,
    ProtocolError = 1002,
    TextMessage = 1003,
}

/// `Sec-WebSocket-Accept` for a valid `Sec-WebSocket-Key`.
pub fn accept_key(key: &str) -> Option<String> {
    BASE64_STANDARD.decode(key).ok().filter(|it| it.len() == 16)?;
    Some(BASE64_STANDARD.encode(Sha1::digest(format!("{key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))))
}

/// Appends a binary message.
pub fn push_message(into: &mut Vec<u8>, payload: &[u8]) {
    push_frame(into, BINARY, payload);
}

/// Appends a close frame.
pub fn push_close(into: &mut Vec<u8>, close: Close) {
    let reason = match close {
        Close::Normal => "",
        Close::ProtocolError => "malformed frame",
        Close::TextMessage => "text messages are not supported",
    };
    push_frame(into, CLOSE, &[&(close as u16).to_be_bytes(), reason.as_bytes()].concat());
}

/// Reads a client's frames, which may be split anywhere.
#[derive(Default)]
pub struct Decoder {
    /// An incomplete header, or the payload of a control frame.
    partial: Vec<u8>,
    frame: Option<Frame>,
    is_in_message: bool,
    end: Option<Close>,
}

struct Frame {
    opcode: u8,
    /// Rotated, so that it starts at the next byte.
    mask: [u8; 4],
    bytes_left: u64,
}

impl Decoder {
    /// Set once the client has closed or broken the protocol. Later input is ignored.
    pub fn end(&self) -> Option<Close> {
        self.end
    }

    /// Moves the payloads in `bytes` to its front, and returns their length. Pongs are appended to `replies`.
    pub fn decode(&mut self, bytes: &mut [u8], replies: &mut Vec<u8>) -> usize {
        let (mut read, mut written) = (0, 0);
        while read < bytes.len() && self.end.is_none() {
            if let Some(frame) = &mut self.frame {
                let count = frame.bytes_left.min((bytes.len() - read) as u64) as usize;
                let payload = &mut bytes[read..read + count];
                payload.iter_mut().enumerate().for_each(|(index, byte)| *byte ^= frame.mask[index % 4]);
                frame.mask.rotate_left(count % 4);
                frame.bytes_left -= count as u64;
                if frame.opcode >= CLOSE {
                    self.partial.extend_from_slice(payload);
                } else {
                    bytes.copy_within(read..read + count, written);
                    written += count;
                }
                read += count;
            } else {
                self.partial.push(bytes[read]);
                read += 1;
                self.end = self.read_header().err();
            }
            if let Some(frame) = self.frame.take_if(|it| it.bytes_left == 0) {
                match frame.opcode {
                    PING => push_frame(replies, PONG, &self.partial),
                    CLOSE => self.end = Some(Close::Normal),
                    _ => {}
                }
                self.partial.clear();
            }
        }
        written
    }

    /// Starts a frame if its header is complete.
    fn read_header(&mut self) -> Result<(), Close> {
        let [first, second, ref rest @ ..] = self.partial[..] else { return Ok(()) };
        let (opcode, is_final, short_length) = (first & 0xf, first & FINAL != 0, second & !MASKED);
        let is_expected = match opcode {
            CONTINUATION => self.is_in_message,
            TEXT => return Err(Close::TextMessage),
            BINARY => !self.is_in_message,
            CLOSE | PING | PONG => is_final && short_length <= CONTROL_BYTES_MAX,
            _ => false,
        };
        if !is_expected || first & RESERVED != 0 || second & MASKED == 0 {
            return Err(Close::ProtocolError);
        }
        let Some((length, &mask)) = rest.split_last_chunk() else { return Ok(()) };
        let bytes_left = match (short_length, length.len()) {
            (..126, _) => short_length.into(),
            (126, 2) | (127, 8) => length.iter().fold(0, |sum, &byte| sum << 8 | u64::from(byte)),
            _ => return Ok(()),
        };
        if opcode < CLOSE {
            self.is_in_message = !is_final;
        }
        self.frame = Some(Frame { opcode, mask, bytes_left });
        self.partial.clear();
        Ok(())
    }
}

fn push_frame(into: &mut Vec<u8>, opcode: u8, payload: &[u8]) {
    into.push(FINAL | opcode);
    match u16::try_from(payload.len()) {
        Ok(length @ ..126) => into.push(length as u8),
        Ok(length) => into.extend([126].into_iter().chain(length.to_be_bytes())),
        Err(_) => into.extend([127].into_iter().chain((payload.len() as u64).to_be_bytes())),
    }
    into.extend_from_slice(payload);
}
