//! Output that replaces a user's file only when it is complete: it is written beside the file, and then renamed.
//!
//! The file keeps its mode, its owner and the symbolic links to it. Where a rename would lose the owner, an ACL or a hard link, or is refused, the
//! complete output is copied into the file. Devices, pipes and files in a folder that takes no new ones are written in place.

use crate::files::{parent_of, reserve, resolve};
use crate::fork::Birth;
use crate::os::{Folder, OFlags, if_found};
#[cfg(unix)]
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Seek};
use std::path::{Path, PathBuf};

/// Linux follows no more symbolic links, and has no longer list or value of extended attributes.
const LINK_COUNT_MAX: usize = 40;
#[cfg(unix)]
const ATTRIBUTE_BYTES_MAX: usize = 64 << 10;

/// Dropping it before [`Replacement::finish`] leaves the earlier file as it was.
pub struct Replacement {
    file: File,
    /// `None` if `file` is the target itself.
    draft: Option<Draft>,
}

struct Draft {
    folder: Folder,
    name: PathBuf,
    target_name: PathBuf,
    earlier: Option<File>,
    birth: Birth,
}

impl Replacement {
    /// Errors: those of [`crate::output_file::check`], and the system's if the file may not be written.
    pub fn create(path: impl AsRef<Path>) -> io::Result<Replacement> {
        let path = path.as_ref();
        crate::output_file::check(path)?;
        let in_place = || File::create(path).map(|file| Replacement { file, draft: None });
        let is_special = if_found(path.metadata())?.is_some_and(|found| !found.is_file());
        let target = resolve(path);
        let Some(target_name) =
            target.file_name().filter(|_| !is_special && !names_folder(path) && !names_descriptor(path))
        else {
            return in_place();
        };
        let folder = Folder::open(&parent_of(&target))?;
        // A rename asks only for the folder's permission, so this asks for the file's.
        let earlier = if_found(folder.open_file(target_name, OFlags::WRONLY, 0))?;
        let name = PathBuf::from(format!(".orrery-{:016x}.part", crate::entropy()));
        let mode = if earlier.is_some() { 0o600 } else { 0o666 };
        match folder.open_file(&name, OFlags::RDWR | OFlags::CREATE | OFlags::EXCL, mode) {
            Ok(file) => {
                let draft =
                    Draft { folder, name, target_name: target_name.into(), earlier, birth: Birth::here() };
                Ok(Replacement { file, draft: Some(draft) })
            }
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem
                ) =>
            {
                in_place()
            }
            Err(error) => Err(error),
        }
    }

    /// Where the output is written.
    pub fn file(&self) -> &File {
        &self.file
    }

    /// Puts the output in the file's place.
    pub fn finish(&self) -> io::Result<()> {
        let Some(draft) = &self.draft else { return Ok(()) };
        let rename = || draft.folder.rename(&draft.name, &draft.target_name);
        let Some(mut earlier) = draft.earlier.as_ref() else { return rename() };
        let found = earlier.metadata()?;
        if make_alike(&self.file, earlier, &found) {
            // Otherwise a power cut could leave neither the earlier bytes nor the new ones.
            self.file.sync_data()?;
            // A file that is mounted alone into a container cannot be renamed over.
            if rename().is_ok() {
                return Ok(());
            }
        }
        // A full disk must show before the first byte is overwritten.
        let len = self.file.metadata()?.len();
        if len > found.len()
            && let Err(error) = reserve(earlier, found.len(), len)
        {
            return earlier.set_len(found.len()).and(Err(error));
        }
        let mut output = &self.file;
        output.rewind()?;
        earlier.rewind()?;
        io::copy(&mut output, &mut earlier)?;
        earlier.set_len(len)
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        if !self.birth.is_inherited() {
            // The caller reports why the output was given up.
            let _ = self.folder.remove_file(&self.name);
        }
    }
}

/// Such a name may lead to a regular file, whose open descriptor would not follow a rename.
fn names_descriptor(path: &Path) -> bool {
    let links = std::iter::successors(Some(path.to_owned()), |link| {
        Some(parent_of(link).join(link.read_link().ok()?))
    });
    links.take(LINK_COUNT_MAX).any(|link| {
        ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"].iter().any(|prefix| link.starts_with(prefix))
    })
}

/// The system refuses to create such a file, and says why.
fn names_folder(path: &Path) -> bool {
    path.as_os_str().as_encoded_bytes().ends_with(b"/")
}

/// Gives `draft` the owner and the mode of `earlier`. Returns whether a rename would then lose nothing.
#[cfg(unix)]
fn make_alike(draft: &File, earlier: &File, found: &std::fs::Metadata) -> bool {
    use std::os::unix::fs::{MetadataExt, fchown};
    found.nlink() <= 1
        && fchown(draft, Some(found.uid()), Some(found.gid())).is_ok()
        && draft.set_permissions(found.permissions()).is_ok()
        && extended_attributes(earlier)
            .is_some_and(|attributes| extended_attributes(draft) == Some(attributes))
}

/// A rename would lose the file's access control list, and is refused while anybody has it open.
#[cfg(windows)]
fn make_alike(_: &File, _: &File, _: &std::fs::Metadata) -> bool {
    false
}

/// By name; an ACL is among them. Returns `None` if they cannot be read.
#[cfg(unix)]
fn extended_attributes(file: &File) -> Option<BTreeMap<Vec<u8>, Vec<u8>>> {
    let mut names = vec![0_u8; ATTRIBUTE_BYTES_MAX];
    let length = match rustix::fs::flistxattr(file, &mut names[..]) {
        Err(rustix::io::Errno::NOTSUP) => 0,
        listed => listed.ok()?,
    };
    let mut value = vec![0_u8; ATTRIBUTE_BYTES_MAX];
    let attribute = |name: &[u8]| {
        let length = rustix::fs::fgetxattr(file, name, &mut value[..]).ok()?;
        Some((name.to_vec(), value[..length].to_vec()))
    };
    names[..length].split(|byte| *byte == 0).filter(|name| !name.is_empty()).map(attribute).collect()
}
