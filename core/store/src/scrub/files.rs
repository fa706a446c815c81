//! How erased rows leave each kind of file. A new kind does not compile until it is listed here.

use orrery_base::disk::{DiskOp, DiskReply, FileId};
use orrery_base::{Cx, Error, Result};
use std::collections::BTreeSet;

#[derive(PartialEq)]
enum Erasing {
    /// The phases `History`, `Pages` and `FreeSpace` rewrite or wipe its pages.
    ByPages,
    /// The phases `CutLog` and `Log` retire and wipe it.
    ByWiping,
    /// A running statement or an open cursor still reads it, and removes it at its end.
    ByItsOwner,
    /// It is a copy that a user has asked for, such as an export or a backup.
    Never,
}

fn erasing_of(file: FileId) -> Erasing {
    match file {
        FileId::Data => Erasing::ByPages,
        FileId::Log(_) => Erasing::ByWiping,
        FileId::Temp(_) => Erasing::ByItsOwner,
        FileId::Stream(_) => Erasing::Never,
    }
}

/// The files whose removal an erasure must wait for.
pub(super) async fn awaited_files(cx: &Cx) -> Result<BTreeSet<FileId>> {
    let DiskReply::Files(files) = cx.disk(DiskOp::List).await? else {
        return Err(Error::internal("the disk answered a listing with something else"));
    };
    Ok(files
        .into_iter()
        .map(|(file, _)| file)
        .filter(|file| erasing_of(*file) == Erasing::ByItsOwner)
        .collect())
}
