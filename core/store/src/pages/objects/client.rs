//! The host's object storage, and the keys that a database uses in it.
//!
//! | key | content |
//! |---|---|
//! | `DATABASE/OBJECT/N` | part N of an object. Parts bound the memory of an upload, and the size of a request |
//! | `DATABASE/owner` | the [`ObjectStore::identity`] of the one data file that may add and remove objects, a line feed, and its object epoch |
//!
//! A snapshot of the volume has the same identity. The epoch grows around each upload, first in the file and then in the key, so a copy
//! that does not know every object has a lower one than the key.

use super::address::{ObjectId, byte_range};
use crate::NodeNumber;
use crate::pages::codec::PageCodec;
use crate::pages::superblock;
use orrery_base::{AlignedBuf, BoxFuture, Cx, Error, PagePtr, Result, SqlState};
use std::collections::BTreeSet;
use std::ops::Range;
use std::task::Poll;

/// Bytes of each part of an object but its last.
pub(super) const PART_BYTES: u64 = 8 << 20;
const IDENTITY_BYTES_MAX: u64 = 1024;

/// Object storage, which the host provides (L1). Keys are paths of letters and digits. Any thread may poll the futures.
pub trait ObjectStore: std::fmt::Debug + Send + Sync {
    /// Tells the data file from its copies, which have the same database id.
    fn identity(&self) -> &str;

    /// A range that is not empty; less where the content ends. `None` if the key is absent.
    fn get<'a>(&'a self, key: &'a str, range: Range<u64>) -> BoxFuture<'a, Result<Option<Vec<u8>>>>;

    /// Atomic, and durable when it returns. One that fails may still take effect.
    fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>) -> BoxFuture<'a, Result<()>>;

    /// The names of the folders in a folder, or at the top for an empty name. Other names may be among them.
    fn folders<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<String>>>;

    /// Durably removes a folder that has only keys in it. It may be absent.
    fn remove_folder<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<()>>;
}

/// In the folder of a cluster's node: the id of the cluster in hexadecimal, a blank, and the node's number.
const MEMBER_KEY: &str = "member";
const MEMBER_BYTES_MAX: u64 = 32;

/// The folder of a data file's objects, and the file's object epoch.
#[derive(Clone, Debug)]
pub struct ObjectFolder {
    pub name: String,
    epoch: u64,
}

/// The folder of a data file's objects; `None` if it has none. It needs no key. Errors: 58P01, 58000, XX001.
pub async fn read_object_folder(cx: &Cx) -> Result<Option<ObjectFolder>> {
    let newest = superblock::choose(&superblock::read_copies(cx).await?)?.newest;
    Ok(newest
        .has_objects
        .then(|| ObjectFolder { name: folder_of(newest.database_id), epoch: newest.object_epoch }))
}

/// Removes the objects of a database that was dropped, unless another copy of its file owns them. Errors: 58030.
pub async fn remove_object_folder(
    cx: &Cx,
    store: &dyn ObjectStore,
    ObjectFolder { name: folder, epoch }: ObjectFolder,
) -> Result<()> {
    let client = ObjectClient { store: Some(store), folder };
    if client.is_owner(cx, epoch).await? == Some(false) {
        return Ok(());
    }
    for id in client.list(cx).await? {
        client.remove(cx, id).await?;
    }
    client.release(cx).await
}

/// One database's folder. All errors are 58030 (OBJECT3) or 57014.
pub(crate) struct ObjectClient<'a> {
    store: Option<&'a dyn ObjectStore>,
    folder: String,
}

impl PageCodec {
    pub(in crate::pages) fn objects(&self) -> ObjectClient<'_> {
        ObjectClient { store: self.object_store.as_deref(), folder: folder_of(self.database_id) }
    }

    /// The stored bytes of a remote page.
    pub(in crate::pages) async fn read_remote(&self, cx: &Cx, ptr: &PagePtr) -> Result<AlignedBuf> {
        self.objects().read(cx, ObjectId(ptr.version), byte_range(ptr, self.unit_bytes)).await
    }

    /// The error for a remote page that is not what its pointer says.
    pub(in crate::pages) fn damaged_object(&self, ptr: &PagePtr) -> Error {
        let at = byte_range(ptr, self.unit_bytes).start;
        let key = self.objects().key_of(ObjectId(ptr.version), at / PART_BYTES);
        failure(format!("{key} in object storage is damaged in the page at byte {}", at % PART_BYTES))
    }
}

impl ObjectClient<'_> {
    /// Less where the object ends.
    pub(super) async fn read(&self, cx: &Cx, id: ObjectId, range: Range<u64>) -> Result<AlignedBuf> {
        let (mut all, mut at) = (AlignedBuf::default(), range.start);
        while at < range.end {
            let (key, offset) = (self.key_of(id, at / PART_BYTES), at % PART_BYTES);
            let len = (range.end - at).min(PART_BYTES - offset);
            let bytes = wait(cx, self.store()?.get(&key, offset..offset + len)).await?;
            let bytes = bytes.ok_or_else(|| failure(format!("{key} is missing from object storage")))?;
            all.extend_from_slice(&bytes);
            if bytes.len() as u64 != len {
                break;
            }
            at += len;
        }
        Ok(all)
    }

    /// It cannot be cancelled, since a write that arrives after a sweep would stay.
    pub(super) async fn put_part(&self, id: ObjectId, part: u64, bytes: Vec<u8>) -> Result<()> {
        self.store()?.put(&self.key_of(id, part), bytes).await.map_err(refused)
    }

    pub async fn list(&self, cx: &Cx) -> Result<BTreeSet<ObjectId>> {
        let names = wait(cx, self.store()?.folders(&self.folder)).await?;
        Ok(names.iter().filter_map(|it| ObjectId::named(it)).collect())
    }

    pub async fn remove(&self, cx: &Cx, id: ObjectId) -> Result<()> {
        wait(cx, self.store()?.remove_folder(&format!("{}/{id}", self.folder))).await
    }

    /// Records whose folder it is, for [`ObjectClient::folders_of_cluster`].
    pub async fn name_member(&self, cluster: u64, node: NodeNumber) -> Result<()> {
        let key = format!("{}/{MEMBER_KEY}", self.folder);
        self.store()?.put(&key, format!("{cluster:016x} {node}").into_bytes()).await.map_err(refused)
    }

    /// The other folders in which nodes of a cluster have objects, each with its node.
    pub async fn folders_of_cluster(&self, cx: &Cx, cluster: u64) -> Result<Vec<(String, NodeNumber)>> {
        let Some(store) = self.store else { return Ok(Vec::new()) };
        let prefix = format!("{cluster:016x} ");
        let mut found = Vec::new();
        for folder in wait(cx, store.folders("")).await? {
            if folder == self.folder || folder.len() != self.folder.len() {
                continue;
            }
            let member = wait(cx, store.get(&format!("{folder}/{MEMBER_KEY}"), 0..MEMBER_BYTES_MAX))
                .await?
                .unwrap_or_default();
            let node = str::from_utf8(&member).ok().and_then(|text| text.strip_prefix(&prefix)?.parse().ok());
            let other = ObjectClient { store: self.store, folder };
            if let Some(node) = node
                && !other.list(cx).await?.is_empty()
            {
                found.push((other.folder, node));
            }
        }
        Ok(found)
    }

    /// Fails if another file owns the folder. Returns whether this one does.
    pub async fn check_owner(&self, cx: &Cx, epoch: u64) -> Result<bool> {
        match self.is_owner(cx, epoch).await? {
            Some(false) => Err(failure(format!(
                "the objects belong to another copy of the data file: if that no longer uses this object storage, remove {} from it",
                self.owner_key()
            ))),
            is_owner => Ok(is_owner.is_some()),
        }
    }

    pub async fn claim(&self, epoch: u64) -> Result<()> {
        let store = self.store()?;
        store.put(&self.owner_key(), format!("{}\n{epoch}", store.identity()).into()).await.map_err(refused)
    }

    /// Gives up a folder that has no object.
    pub async fn release(&self, cx: &Cx) -> Result<()> {
        cx.check_cancel()?;
        // It is not cancelled half-way, or it could meet the next upload.
        self.store()?.remove_folder(&self.folder).await.map_err(refused)
    }

    /// `None` if there is no owner.
    async fn is_owner(&self, cx: &Cx, epoch: u64) -> Result<Option<bool>> {
        let store = self.store()?;
        let owner = wait(cx, store.get(&self.owner_key(), 0..IDENTITY_BYTES_MAX)).await?;
        Ok(owner.map(|owner| {
            let owner = String::from_utf8_lossy(&owner);
            let (identity, claimed) = owner.rsplit_once('\n').unwrap_or((&owner, "0"));
            identity == store.identity() && claimed.parse().is_ok_and(|it: u64| it <= epoch)
        }))
    }

    fn store(&self) -> Result<&dyn ObjectStore> {
        self.store.ok_or_else(|| {
            failure("no object storage is configured".into()).with_hint(
                "It is the directory orrery-objects beside the data file, or a server's --object-store.",
            )
        })
    }

    fn key_of(&self, id: ObjectId, part: u64) -> String {
        format!("{}/{id}/{part}", self.folder)
    }

    fn owner_key(&self) -> String {
        format!("{}/owner", self.folder)
    }
}

/// Waits for a request until the statement is cancelled or times out.
async fn wait<T>(cx: &Cx, mut request: BoxFuture<'_, Result<T>>) -> Result<T> {
    std::future::poll_fn(|context| {
        if let Poll::Ready(outcome) = request.as_mut().poll(context) {
            return Poll::Ready(outcome.map_err(refused));
        }
        cx.wake_on_cancel(context.waker());
        cx.deadline().into_iter().for_each(|at| cx.wake_no_later_than(at));
        cx.check_cancel()?;
        Poll::Pending
    })
    .await
}

fn folder_of(database_id: [u8; 16]) -> String {
    format!("{:032x}", u128::from_be_bytes(database_id))
}

fn refused(error: Error) -> Error {
    failure(format!("object storage failed: {}", error.message()))
}

fn failure(message: String) -> Error {
    Error::new(SqlState::IO_ERROR, message)
}
