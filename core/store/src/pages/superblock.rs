//! Superblocks: two generations × two copies.
//!
//! A copy is 4,096 bytes written alone at the start of an 8,192-byte place, so that one torn write damages one copy.
//! Places, in bytes from the file's start, whatever the page unit is:
//!
//! | generation | first copy | second copy |
//! |---|---|---|
//! | 0 | 0 | 524,288 |
//! | 1 | 8,192 | 532,480 |
//!
//! Fields, little-endian; both copies of a generation are the same bytes:
//!
//! | bytes | field |
//! |---|---|
//! | 0–7 | magic `ORRERYDB` |
//! | 8–11 | format version: 0; 3 for a cluster's node; 5 if encrypted, and then a key block follows ([`super::key_block`]) |
//! | 12–15 | page unit in bytes |
//! | 16–31 | database id |
//! | 32–39 | sequence: the tree version it makes current |
//! | 40–43 | checksum of the parent (the superblock current before this one); 0 for the first |
//! | 44 | generation: 0 or 1 |
//! | 45 | 1 after a clean close |
//! | 46 | from version 6 on, 1 if the file is encrypted |
//! | 47 | from version 7 on, flags: 1 column leaves, 2 objects, 4 packed column leaves |
//! | 48–71 | pointer to the meta tree's root; zero bytes: no tree |
//! | 72–95 | pointer to the free-space root; zero bytes: all is free |
//! | 96–103 | the last erasure that is complete in this file |
//! | 104–111 | the object epoch, which tells the file from its older copies (`objects/client.rs`) |
//! | 112–119 | reserved, zero bytes (the list of history runs is a tree: `history.rs`) |
//! | 120–123 | levels of the meta tree |
//! | 124–127 | epoch of the newest data key, or 0 |
//! | 128–135 | the file's units at the time (a clean close may cut unused ones off after it) |
//! | 136–143 | entries of the meta tree |
//! | 144–151 | units of the meta tree's pages |
//! | 152–183 | log position: segment, salt, batch number, offset |
//! | 184–187 | log position: chain checksum |
//! | 188–191 | CRC-32 of the key block, or 0 |
//! | 192–199 | commit timestamp |
//! | 200–207 | clock bound |
//! | 208–215 | next transaction id |
//! | 216–223 | oldest unsealed transaction: reserved, 0 |
//! | 224–4,091 | reserved, 0; of a node: a length (u32), and so many bytes of its state (`replica/group.rs`) |
//! | 4,092–4,095 | CRC-32 of bytes 0–4,091 |

use super::key_block::KeyBlock;
use super::page::{self, u32_at, u64_at};
use super::{LogPosition, StoreState};
use crate::pages::leaf::packed::Packing;
use orrery_base::Cx;
use orrery_base::disk::FileId;
use orrery_base::hash::checksum;
use orrery_base::{Cause, Error, PagePtr, Result, SqlState, Timestamp};

/// Bytes of a copy.
pub const COPY_BYTES: usize = 4096;
/// Bytes kept for a copy.
pub const PLACE_BYTES: u64 = 8192;
/// Where the copies are: `[generation][copy]`.
pub const PLACES: [[u64; 2]; 2] = [[0, 524_288], [8_192, 532_480]];
const MAGIC: [u8; 8] = *b"ORRERYDB";
const FORMAT_VERSION: u32 = 0;
/// A release that knows no clusters would take the frames of a node's log for commits.
const NODE_FORMAT_VERSION: u32 = 3;
const ENCRYPTED_FORMAT_VERSION: u32 = 5;
/// While the file has a column leaf. Byte 46 then says whether it is encrypted.
const COLUMNS_FORMAT_VERSION: u32 = 6;
/// While the file uses something newer. It is version 6 with flags in byte 47.
const FLAGS_FORMAT_VERSION: u32 = 7;
/// While a column leaf may be chunked. It is like version 7.
const CHUNKS_FORMAT_VERSION: u32 = 11;
const HAS_COLUMNS: u8 = 1;
const HAS_OBJECTS: u8 = 2;
const HAS_PACKED_LEAVES: u8 = 4;
/// Bytes that a node may keep here.
pub const GROUP_BYTES_MAX: usize = COPY_BYTES - FIELD_BYTES - 8;
/// One a nanosecond comes to this in 292 years.
pub(crate) const COUNTER_MAX: u64 = u64::MAX / 2;
/// Where the fields end and the reserved space begins.
const FIELD_BYTES: usize = 224;

/// A superblock.
#[derive(Clone, Debug, PartialEq)]
pub struct Superblock {
    /// Page unit of the file.
    pub unit_bytes: usize,
    /// The database's id.
    pub database_id: [u8; 16],
    /// The tree version it makes current.
    pub sequence: u64,
    /// The checksum of the superblock that was current before.
    pub parent_checksum: u32,
    /// Which of the two generations it is.
    pub generation: usize,
    /// Root of the meta tree.
    pub meta: Option<MetaRoot>,
    /// Root of the free-space pages.
    pub free_space: Option<PagePtr>,
    /// The file's length.
    pub file_unit_count: u64,
    /// The owner's state.
    pub state: StoreState,
    /// The number of the last erasure of which nothing is left in the file or the log.
    pub erased_through: u64,
    /// Whether it reaches a column leaf.
    pub has_columns: bool,
    /// The newest form that one of them may have.
    pub packing: Packing,
    /// Whether object storage may have objects of this file.
    pub has_objects: bool,
    /// Grows before and after each upload.
    pub object_epoch: u64,
    /// Of an encrypted file.
    pub keys: Option<KeyBlock>,
}

/// Where the meta tree is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetaRoot {
    /// Its root page.
    pub ptr: PagePtr,
    /// Its levels.
    pub height: u32,
    /// Its entries: trees.
    pub entry_count: u64,
    /// Units of its pages.
    pub unit_count: u64,
}

impl Superblock {
    /// The bytes of a copy, with its key block.
    pub fn encode(&self) -> Vec<u8> {
        assert!(self.generation < PLACES.len(), "there are two generations");
        assert!(is_unit_bytes(self.unit_bytes), "a reader refuses this page size");
        let mut bytes = vec![0; COPY_BYTES];
        let mut put = |at: usize, field: &[u8]| bytes[at..at + field.len()].copy_from_slice(field);
        put(0, &MAGIC);
        put(8, &FORMAT_VERSION.to_le_bytes());
        put(12, &(self.unit_bytes as u32).to_le_bytes());
        put(16, &self.database_id);
        put(32, &self.sequence.to_le_bytes());
        put(40, &self.parent_checksum.to_le_bytes());
        put(44, &[self.generation as u8, u8::from(self.state.clean)]);
        put(48, &page::encode_optional_ptr(self.meta.as_ref().map(|meta| &meta.ptr)));
        put(72, &page::encode_optional_ptr(self.free_space.as_ref()));
        if let Some(meta) = &self.meta {
            put(120, &meta.height.to_le_bytes());
            put(136, &meta.entry_count.to_le_bytes());
            put(144, &meta.unit_count.to_le_bytes());
        }
        put(128, &self.file_unit_count.to_le_bytes());
        let log = &self.state.log_position;
        for (at, number) in [(152, log.segment), (160, log.salt), (168, log.batch_no), (176, log.offset)] {
            put(at, &number.to_le_bytes());
        }
        put(184, &log.chain_checksum.to_le_bytes());
        put(192, &self.state.commit_timestamp.0.to_le_bytes());
        put(200, &self.state.clock_bound.0.to_le_bytes());
        put(208, &self.state.next_txn_id.to_le_bytes());
        put(216, &self.state.oldest_unsealed_txn.to_le_bytes());
        if let Some(group) = &self.state.group {
            assert!(group.len() <= GROUP_BYTES_MAX, "a node's state fits its superblock");
            put(8, &NODE_FORMAT_VERSION.to_le_bytes());
            put(FIELD_BYTES, &(group.len() as u32).to_le_bytes());
            put(FIELD_BYTES + 4, group);
        }
        put(104, &self.object_epoch.to_le_bytes());
        put(96, &self.erased_through.to_le_bytes());
        let key_block = self.keys.as_ref().map(KeyBlock::encode).unwrap_or_default();
        if let Some(keys) = &self.keys {
            put(8, &ENCRYPTED_FORMAT_VERSION.to_le_bytes());
            put(124, &keys.epoch.to_le_bytes());
            put(188, &checksum(&key_block).to_le_bytes());
        }
        let flags = (u8::from(self.has_columns) * HAS_COLUMNS)
            | (u8::from(self.packing != Packing::None) * HAS_PACKED_LEAVES)
            | (u8::from(self.has_objects) * HAS_OBJECTS);
        if flags > HAS_COLUMNS {
            let version =
                if self.packing == Packing::Chunks { CHUNKS_FORMAT_VERSION } else { FLAGS_FORMAT_VERSION };
            put(8, &version.to_le_bytes());
            put(46, &[u8::from(self.keys.is_some()), flags]);
        } else if self.has_columns {
            put(8, &COLUMNS_FORMAT_VERSION.to_le_bytes());
            put(46, &[u8::from(self.keys.is_some())]);
        }
        let sum = checksum(&bytes[..COPY_BYTES - 4]);
        bytes[COPY_BYTES - 4..].copy_from_slice(&sum.to_le_bytes());
        bytes.extend(key_block);
        bytes
    }

    /// The checksum its child names.
    pub fn checksum(&self) -> u32 {
        u32_at(&self.encode(), COPY_BYTES - 4)
    }

    /// Reads the copy found in a place of `generation`.
    pub fn decode(bytes: &[u8], generation: usize) -> Result<Superblock, CopyFault> {
        if bytes.iter().all(|&byte| byte == 0) {
            return Err(CopyFault::Empty);
        }
        if bytes.len() < COPY_BYTES || bytes[..8] != MAGIC {
            return Err(CopyFault::Foreign);
        }
        if u32_at(bytes, COPY_BYTES - 4) != checksum(&bytes[..COPY_BYTES - 4]) {
            return Err(CopyFault::Damaged("its checksum is wrong".into()));
        }
        let version = u32_at(bytes, 8);
        if ![
            FORMAT_VERSION,
            NODE_FORMAT_VERSION,
            ENCRYPTED_FORMAT_VERSION,
            COLUMNS_FORMAT_VERSION,
            FLAGS_FORMAT_VERSION,
            CHUNKS_FORMAT_VERSION,
        ]
        .contains(&version)
        {
            return Err(CopyFault::Version(version));
        }
        if usize::from(bytes[44]) != generation {
            return Err(CopyFault::Damaged(format!("it belongs to generation {}", bytes[44])));
        }
        let unit_bytes = u32_at(bytes, 12) as usize;
        if !is_unit_bytes(unit_bytes) {
            return Err(CopyFault::Damaged(format!("a page unit of {unit_bytes} bytes is impossible")));
        }
        let mut superblock = Self::decode_fields(bytes, generation, unit_bytes);
        if is_encrypted(bytes) {
            let block = Some(&bytes[COPY_BYTES..]).filter(|it| checksum(it) == u32_at(bytes, 188));
            let keys = block.and_then(|it| KeyBlock::decode(u32_at(bytes, 124), it));
            superblock.keys =
                Some(keys.ok_or_else(|| CopyFault::Damaged("its key block is damaged".into()))?);
        }
        match superblock.impossible_counter() {
            Some(name) => Err(CopyFault::Damaged(format!("its {name} is impossible"))),
            None => Ok(superblock),
        }
    }

    /// The name of a counter that no database comes to: what follows it would have no numbers left.
    fn impossible_counter(&self) -> Option<&'static str> {
        let state = &self.state;
        let counters = [
            ("sequence", self.sequence),
            ("object epoch", self.object_epoch),
            ("log salt", state.log_position.salt),
            ("log segment", state.log_position.segment),
            ("batch number", state.log_position.batch_no),
            ("transaction number", state.next_txn_id),
        ];
        counters.iter().find(|it| it.1 > COUNTER_MAX).map(|it| it.0)
    }

    fn decode_fields(bytes: &[u8], generation: usize, unit_bytes: usize) -> Superblock {
        let meta = page::decode_optional_ptr(&bytes[48..72]).map(|ptr| MetaRoot {
            ptr,
            height: u32_at(bytes, 120),
            entry_count: u64_at(bytes, 136),
            unit_count: u64_at(bytes, 144),
        });
        let log_position = LogPosition {
            segment: u64_at(bytes, 152),
            salt: u64_at(bytes, 160),
            batch_no: u64_at(bytes, 168),
            offset: u64_at(bytes, 176),
            chain_checksum: u32_at(bytes, 184),
        };
        let version = u32_at(bytes, 8);
        let flags = match version {
            COLUMNS_FORMAT_VERSION => HAS_COLUMNS,
            FLAGS_FORMAT_VERSION | CHUNKS_FORMAT_VERSION => bytes[47],
            _ => 0,
        };
        let is_node = version == NODE_FORMAT_VERSION
            || version >= ENCRYPTED_FORMAT_VERSION && u32_at(bytes, FIELD_BYTES) > 0;
        let state = StoreState {
            log_position,
            commit_timestamp: Timestamp(u64_at(bytes, 192)),
            clock_bound: Timestamp(u64_at(bytes, 200)),
            next_txn_id: u64_at(bytes, 208),
            oldest_unsealed_txn: u64_at(bytes, 216),
            clean: bytes[45] == 1,
            group: is_node.then(|| {
                bytes[FIELD_BYTES + 4..][..GROUP_BYTES_MAX.min(u32_at(bytes, FIELD_BYTES) as usize)].to_vec()
            }),
        };
        Superblock {
            unit_bytes,
            database_id: bytes[16..32].try_into().expect("16 bytes"),
            sequence: u64_at(bytes, 32),
            parent_checksum: u32_at(bytes, 40),
            generation,
            meta,
            free_space: page::decode_optional_ptr(&bytes[72..96]),
            file_unit_count: u64_at(bytes, 128),
            state,
            object_epoch: u64_at(bytes, 104),
            erased_through: u64_at(bytes, 96),
            has_columns: flags & HAS_COLUMNS != 0,
            has_objects: flags & HAS_OBJECTS != 0,
            packing: match version {
                CHUNKS_FORMAT_VERSION => Packing::Chunks,
                _ if flags & HAS_PACKED_LEAVES != 0 => Packing::Whole,
                _ => Packing::None,
            },
            keys: None,
        }
    }
}

fn is_encrypted(copy: &[u8]) -> bool {
    let version = (copy.len() > 46).then(|| u32_at(copy, 8));
    version == Some(ENCRYPTED_FORMAT_VERSION)
        || matches!(version, Some(COLUMNS_FORMAT_VERSION | FLAGS_FORMAT_VERSION | CHUNKS_FORMAT_VERSION))
            && copy[46] == 1
}

/// Reads the copy at a place, with its key block if it claims one. Errors: disk errors.
pub async fn read_copy(cx: &Cx, at: u64) -> Result<Vec<u8>> {
    let bytes = cx.read(FileId::Data, at, COPY_BYTES).await?;
    match is_encrypted(&bytes) {
        true => Ok(cx.read(FileId::Data, at, PLACE_BYTES as usize).await?.to_vec()),
        false => Ok(bytes.to_vec()),
    }
}

/// Reads all four. Errors: disk errors.
pub async fn read_copies(cx: &Cx) -> Result<[[Vec<u8>; 2]; 2]> {
    let mut copies: [[Vec<u8>; 2]; 2] = Default::default();
    for (copy, at) in copies.as_flattened_mut().iter_mut().zip(PLACES.as_flattened()) {
        *copy = read_copy(cx, *at).await?;
    }
    Ok(copies)
}

/// Whether a page unit may have this size.
pub fn is_unit_bytes(bytes: usize) -> bool {
    bytes.is_power_of_two() && (8192..=32_768).contains(&bytes)
}

/// Whether a byte of a copy belongs to a field, not to the reserved space.
pub fn has_field(at: usize) -> bool {
    at < FIELD_BYTES || (COPY_BYTES - 4..PLACE_BYTES as usize).contains(&at)
}

/// Whether these bytes may be a copy of which not all was written: each byte of its magic is there, or nothing in its place. A short
/// write may end within it.
pub fn may_be_torn(bytes: &[u8]) -> bool {
    bytes.iter().zip(MAGIC).all(|(&byte, magic)| byte == magic || byte == 0)
}

/// Why a copy is not taken.
#[derive(Clone, Debug, PartialEq)]
pub enum CopyFault {
    /// Zero bytes: never written.
    Empty,
    /// Not ours.
    Foreign,
    /// Ours, of a format this build does not know.
    Version(u32),
    /// Ours, damaged.
    Damaged(String),
}

/// What the four places hold.
#[derive(Debug)]
pub struct Chosen {
    /// The newest whole superblock.
    pub newest: Superblock,
    /// Its parent, when that is whole.
    pub older: Option<Superblock>,
    /// The places whose copy is missing or damaged, in words.
    pub damaged: Vec<String>,
}

/// Chooses among the copies, `copies[generation][copy]`.
///
/// A twin that still holds what its generation held before is no damage: the write of the two copies was cut between
/// them. Nor is it a reason to refuse when both copies of a generation are damaged: that is what a crash between the two
/// syncs leaves, the other generation is whole with all its pages (I4), and the log reaches from it (the log's half
/// refuses when it does not).
///
/// Errors: 58000 not ours, 58P01 never finished, XX001 all damaged, 0A000 a newer format.
pub fn choose(copies: &[[Vec<u8>; 2]; 2]) -> Result<Chosen> {
    let mut whole: Vec<Superblock> = Vec::new();
    let (mut damaged, mut empty, mut foreign) = (Vec::new(), 0, 0);
    for (generation, places) in copies.iter().enumerate() {
        for (copy, bytes) in places.iter().enumerate() {
            let place = format!("superblock generation {generation}, copy {copy}");
            match Superblock::decode(bytes, generation) {
                Ok(superblock) => whole.push(superblock),
                Err(CopyFault::Version(version)) => {
                    return Err(Error::unsupported(format!("data file format {version}")));
                }
                Err(CopyFault::Empty) => {
                    empty += 1;
                    damaged.push(format!("{place}: empty"));
                }
                Err(CopyFault::Foreign) => {
                    foreign += 1;
                    damaged.push(format!("{place}: not a superblock"));
                }
                Err(CopyFault::Damaged(what)) => damaged.push(format!("{place}: {what}")),
            }
        }
    }
    whole.sort_by_key(|superblock| superblock.sequence);
    let Some(newest) = whole.pop() else {
        return Err(match (empty, foreign) {
            (4, _) => {
                Error::new(SqlState::UNDEFINED_FILE, "there is no database: its creation never finished")
            }
            (_, foreign) if foreign + empty == 4 => not_a_database(),
            _ => Error::corrupt("all copies of the superblock are damaged").with_detail(damaged.join("; ")),
        });
    };
    let older = whole
        .into_iter()
        .rev()
        .find(|older| older.generation != newest.generation && older.checksum() == newest.parent_checksum);
    Ok(Chosen { newest, older, damaged })
}

pub(super) fn not_a_database() -> Error {
    Error::new(SqlState::SYSTEM_ERROR, "not an Orrery database").caused_by(Cause::NotADatabase)
}

#[cfg(test)]
mod tests {
    use super::*;
    use orrery_base::PageNo;

    fn sample(sequence: u64, parent: Option<&Superblock>) -> Superblock {
        Superblock {
            erased_through: 0,
            object_epoch: 0,
            has_columns: false,
            has_objects: false,
            packing: Packing::None,
            keys: None,
            unit_bytes: 8192,
            database_id: *b"0123456789abcdef",
            sequence,
            parent_checksum: parent.map_or(0, Superblock::checksum),
            generation: parent.map_or(0, |parent| 1 - parent.generation),
            meta: Some(MetaRoot {
                ptr: PagePtr { page_no: PageNo(70), unit_count: 1, version: sequence, checksum: 0x0102_0304 },
                height: 1,
                entry_count: 3,
                unit_count: 1,
            }),
            free_space: None,
            file_unit_count: 128,
            state: StoreState {
                log_position: LogPosition { segment: 1, salt: 2, batch_no: 3, offset: 4, chain_checksum: 5 },
                commit_timestamp: Timestamp(6),
                clock_bound: Timestamp(7),
                next_txn_id: 8,
                oldest_unsealed_txn: 0,
                clean: false,
                group: None,
            },
        }
    }

    fn places(first: &Superblock, second: &Superblock) -> [[Vec<u8>; 2]; 2] {
        let mut places = [[Vec::new(), Vec::new()], [Vec::new(), Vec::new()]];
        for superblock in [first, second] {
            places[superblock.generation] = [superblock.encode(), superblock.encode()];
        }
        places
    }

    /// The first short write of a file may end after any byte.
    #[test]
    fn a_part_of_the_magic_may_be_torn() {
        for cut in 0..=MAGIC.len() {
            let mut bytes = [0; COPY_BYTES];
            bytes[..cut].copy_from_slice(&MAGIC[..cut]);
            assert!(may_be_torn(&bytes), "{cut}");
        }
        assert!(!may_be_torn(b"ORACLEDB"));
    }

    #[test]
    fn round_trip_and_golden_bytes() {
        let superblock = sample(9, None);
        let bytes = superblock.encode();
        assert_eq!(Superblock::decode(&bytes, 0), Ok(superblock));
        let hex = |range: std::ops::Range<usize>| -> String {
            bytes[range].iter().map(|b| format!("{b:02x}")).collect()
        };
        assert_eq!(hex(0..16), "4f52524552594442".to_string() + "0000000000200000");
        assert_eq!(
            hex(16..48),
            "30313233343536373839616263646566".to_string() + "09000000000000000000000000000000"
        );
        assert_eq!(hex(48..72), "460000000000000001000000040302010900000000000000");
        assert_eq!(
            hex(120..152),
            "01000000000000008000000000000000".to_string() + "03000000000000000100000000000000"
        );
        assert_eq!(
            hex(152..192),
            "0100000000000000020000000000000003000000000000000400000000000000".to_string()
                + "0500000000000000"
        );
        assert_eq!(hex(192..224), "0600000000000000070000000000000008000000000000000000000000000000");
    }

    #[test]
    fn the_newest_whole_one_is_chosen() {
        let first = sample(1, None);
        let second = sample(2, Some(&first));
        let all = places(&first, &second);
        let chosen = choose(&all).expect("all whole");
        assert_eq!((chosen.newest.sequence, chosen.older.map(|it| it.sequence)), (2, Some(1)));
        assert!(chosen.damaged.is_empty());
        // One copy of the newest damaged: its twin serves.
        for at in [0, 9, 33, 100, 4000, 4095] {
            let mut torn = all.clone();
            torn[1][0][at] ^= 1;
            let chosen = choose(&torn).expect("the twin is whole");
            assert_eq!((chosen.newest.sequence, chosen.damaged.len()), (2, 1));
        }
        // Both: the older serves.
        let mut torn = all.clone();
        torn[1][0][50] ^= 1;
        torn[1][1][50] ^= 1;
        let chosen = choose(&torn).expect("the older is whole");
        assert_eq!((chosen.newest.sequence, chosen.damaged.len()), (1, 2));
        // The write of the third was cut between its copies.
        let third = sample(3, Some(&second));
        let mut cut = all.clone();
        cut[0][1] = third.encode();
        let chosen = choose(&cut).expect("the third is whole");
        assert_eq!((chosen.newest.sequence, chosen.older.map(|it| it.sequence)), (3, Some(2)));
    }

    #[test]
    fn what_is_not_a_database_is_said() {
        let code = |places: &[[Vec<u8>; 2]; 2]| choose(places).expect_err("no superblock").code();
        let zeros = vec![0; COPY_BYTES];
        let empty = [[zeros.clone(), zeros.clone()], [zeros.clone(), zeros.clone()]];
        assert_eq!(code(&empty), SqlState::UNDEFINED_FILE);
        let mut foreign = empty.clone();
        foreign[0][0] = b"SQLite format 3\0".repeat(256);
        assert_eq!(code(&foreign), SqlState::SYSTEM_ERROR);
        let first = sample(1, None);
        let mut damaged = places(&first, &sample(2, Some(&first)));
        damaged.iter_mut().flatten().for_each(|bytes| bytes[40] ^= 1);
        assert_eq!(code(&damaged), SqlState::DATA_CORRUPTED);
        let mut newer = first.encode();
        newer[8] = 9;
        let sum = checksum(&newer[..COPY_BYTES - 4]).to_le_bytes();
        newer[COPY_BYTES - 4..].copy_from_slice(&sum);
        damaged[0][0] = newer;
        assert_eq!(code(&damaged), SqlState::FEATURE_NOT_SUPPORTED);
    }
}
