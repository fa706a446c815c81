//! The only way between a page in memory and its bytes in the data file.
//!
//! In a plain file they are the same, except for [`packed`] column leaves. In an encrypted one a page leaves its end free for the trailer, and is stored as:
//!
//! | bytes | field |
//! |---|---|
//! | 0–3 | 0 |
//! | 4–7 | unit count, in clear, so that the file's tail can be read without pointers |
//! | 8– | sealed: the page from byte 8, with its bytes 0–3 and four zeros in place of its number |
//!
//! The database's id and the page's number are authenticated. The pointer's checksum and version are of the plaintext,
//! so an earlier page from the same place is refused too.

use super::leaf::packed;
use super::objects::{ObjectStore, is_remote};
use super::page;
use crate::cipher::Cipher;
use orrery_base::disk::FileId;
use orrery_base::{AlignedBuf, Cx, PagePtr, Result, injected_bug};
use orrery_cipher::{Sealer, TRAILER_BYTES};
use std::sync::Arc;

const CLEAR_BYTES: usize = 8;

#[derive(Clone)]
pub(super) struct PageCodec {
    pub unit_bytes: usize,
    pub database_id: [u8; 16],
    pub cipher: Option<Arc<Cipher>>,
    pub object_store: Option<Arc<dyn ObjectStore>>,
}

impl PageCodec {
    /// Bytes that a page of one unit may fill.
    pub fn capacity(&self) -> usize {
        self.unit_bytes - self.trailer_bytes()
    }

    /// Units of a page with so much payload.
    pub fn units_for(&self, payload_bytes: usize) -> u64 {
        (page::HEADER_BYTES + payload_bytes + self.trailer_bytes()).div_ceil(self.unit_bytes) as u64
    }

    /// Turns a finished page into its stored bytes. `sealer` belongs to the burst of writing.
    pub fn encode(&self, cx: &Cx, sealer: &mut Option<Sealer>, page: &mut [u8]) {
        assert_eq!(
            sealer.is_some(),
            self.cipher.is_some(),
            "no page of an encrypted file is written in clear"
        );
        let Some(sealer) = sealer else { return };
        assert!(page.ends_with(&[0; TRAILER_BYTES]), "a page leaves space for its trailer");
        let page_no = page::number(page);
        if injected_bug!(cx.hooks(), NonceFromPageAndVersion) {
            sealer.inject_nonce(page::u64_at(page, 16), page_no as u32);
        }
        page.copy_within(0..4, 8);
        page[0..4].fill(0);
        page[12..16].fill(0);
        let (clear, rest) = page.split_at_mut(CLEAR_BYTES);
        sealer.seal(&self.context(page_no, clear), rest);
    }

    /// Turns stored bytes into the page that `ptr` names. Errors: XX001; 58030 for a remote page.
    pub fn decode(&self, cx: &Cx, stored: &mut AlignedBuf, ptr: &PagePtr) -> Result<()> {
        self.verify(cx, stored, ptr)?;
        if let Some(page) = packed::unpacked(stored, ptr)? {
            *stored = page;
        }
        Ok(())
    }

    /// Like [`PageCodec::decode`], but a packed leaf stays packed.
    pub fn verify(&self, cx: &Cx, stored: &mut [u8], ptr: &PagePtr) -> Result<()> {
        self.decrypt_and_verify(cx, stored, ptr)
            .map_err(|error| if is_remote(ptr) { self.damaged_object(ptr) } else { error })
    }

    fn decrypt_and_verify(&self, cx: &Cx, stored: &mut [u8], ptr: &PagePtr) -> Result<()> {
        let is_complete = stored.len() == ptr.unit_count as usize * self.unit_bytes;
        if is_complete && self.decrypt(ptr.page_no.0, stored).is_none() {
            return Err(page::damaged(ptr, "it fails authentication".into()));
        }
        page::verify(stored, ptr, self.unit_bytes, injected_bug!(cx.hooks(), IgnorePageChecksum))
    }

    /// The stored bytes of a page. Errors: XX001, disk errors.
    pub async fn read_stored(&self, cx: &Cx, ptr: &PagePtr, file_unit_count: u64) -> Result<AlignedBuf> {
        if is_remote(ptr) {
            return Box::pin(self.read_remote(cx, ptr)).await;
        }
        page::verify_place(ptr, file_unit_count)?;
        let offset = ptr.page_no.0 * self.unit_bytes as u64;
        Ok(cx.read(FileId::Data, offset, ptr.unit_count as usize * self.unit_bytes).await?)
    }

    /// The part of [`PageCodec::decode`] that needs no pointer. `None` if this is no page of that place.
    pub fn decrypt(&self, page_no: u64, stored: &mut [u8]) -> Option<()> {
        let Some(cipher) = &self.cipher else { return Some(()) };
        let (clear, rest) = stored.split_at_mut_checked(CLEAR_BYTES)?;
        cipher.opener.open(&self.context(page_no, clear), rest)?;
        stored.copy_within(8..12, 0);
        stored[8..16].copy_from_slice(&page_no.to_le_bytes());
        Some(())
    }

    fn trailer_bytes(&self) -> usize {
        if self.cipher.is_some() { TRAILER_BYTES } else { 0 }
    }

    fn context(&self, page_no: u64, clear: &[u8]) -> [u8; 32] {
        let mut context = [0; 32];
        context[..16].copy_from_slice(&self.database_id);
        context[16..24].copy_from_slice(&page_no.to_le_bytes());
        context[24..].copy_from_slice(clear);
        context
    }
}
