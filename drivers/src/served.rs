//! The layout of a server's data directory, which the server and those who open a file in it must agree on.
//!
//! | path | what |
//! |---|---|
//! | `NAME.db` | the database NAME; of ASCII only letters, digits, `_`, `-` and `.` stand for themselves, other bytes are `%XX` |
//! | `roles` | the list of roles and of the privileges on databases |
//! | `http.token` | the owner's token for HTTP |
//! | `orrery.socket` | a symbolic link to the Unix socket of the server that has the directory, or had it last |

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use std::io;
use std::path::Path;

/// See the module.
pub const SOCKET_LINK: &str = "orrery.socket";

/// See the module.
pub const ROLES_FILE: &str = "roles";

/// See the module.
pub const TOKEN_FILE: &str = "http.token";

/// Object storage for the data files beside it, served or not: a directory, or a link to one.
pub const OBJECTS_DIRECTORY: &str = "orrery-objects";

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'_').remove(b'-').remove(b'.');

/// The name of a database's file.
pub fn file_name(database: &str) -> String {
    format!("{}.db", utf8_percent_encode(database, ESCAPED))
}

/// The database that a file stands for, if it has the name of one.
pub fn database_name(file: &Path) -> Option<String> {
    let own = file.file_name()?.to_str()?;
    let name = percent_decode_str(own.strip_suffix(".db")?).decode_utf8().ok()?;
    (!name.is_empty() && file_name(&name) == own).then(|| name.into_owned())
}

/// What tells a file from all others of this machine, by whatever path it is reached.
pub fn identity(file: &Path) -> io::Result<String> {
    crate::os::identity_at(file).map(|found| format!("{}:{}", found.device, found.number))
}

/// Tells a file from its copies. It outlasts a rename within its directory, and a restart that numbers the devices anew.
///
/// A snapshot of a volume keeps inodes and times, so the host and the directory count too.
pub fn lasting_identity(file: &Path) -> io::Result<String> {
    let (found, directory) = (file.metadata()?, file.canonicalize()?.with_file_name(""));
    let created = found.created().ok().and_then(|it| it.duration_since(std::time::UNIX_EPOCH).ok());
    Ok(format!(
        "inode {}, created {}, directory {:016x}, host {}",
        crate::os::identity_at(file)?.number,
        created.unwrap_or_default().as_nanos(),
        orrery_base::hash::hash64(0, directory.as_os_str().as_encoded_bytes()),
        crate::files::host_name(),
    ))
}

/// Has a folder for each database with shards, and in that one for each replica.
pub const SHARDS_FOLDER: &str = "shards";
/// In the folder of a replica.
pub const SHARD_FILE: &str = "shard.db";

/// The databases of a directory, in order.
pub fn database_names(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        names.extend(database_name(&entry?.path()));
    }
    names.sort();
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_has_one_file_inside_the_directory() {
        for (name, file) in [("shop_2", "shop_2.db"), ("../a b", "..%2Fa%20b.db"), ("é%", "%C3%A9%25.db")] {
            assert_eq!(file_name(name), file);
            assert_eq!(database_name(Path::new(file)).as_deref(), Some(name));
        }
        for other in ["shop.db-log", "%73hop.db", ".db"] {
            assert_eq!(database_name(Path::new(other)), None);
        }
    }
}
