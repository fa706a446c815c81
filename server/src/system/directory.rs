//! The data directory as the server's storage. Its layout is [`orrery_drivers::served`]'s.

use super::object_store::ObjectStorage;
use super::{failed, shard_files};
use crate::archive::Archive;
use crate::assist::ScratchCopy;
use crate::http::Token;
use crate::platform::{Platform, Storage};
use crate::{Config, Server};
use orrery_base::{Error, Result, SqlState};
use orrery_drivers::{Driver, FileDriver, FileOptions, served};
use orrerydb::{DirectoryKeys, Key};
use std::fs::{DirBuilder, File, Permissions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The mode of the files that the server makes.
const PRIVATE: u32 = 0o600;
/// The folder of [`Storage::scratch_copy`].
const SCRATCH: &str = "mcp-trial";

#[derive(Clone)]
pub(super) struct Directory {
    path: PathBuf,
    /// The directory itself, locked for as long as the process lives.
    _lock: Arc<File>,
    archive: Option<Arc<Archive>>,
    keys: DirectoryKeys,
    objects: Option<ObjectStorage>,
}

impl Directory {
    /// Makes it, for its owner alone, where it is not there. Errors: 55006 when another server has it.
    pub(super) fn lock(path: &Path, key: Option<&Key>) -> Result<Directory> {
        let unusable = failed(format!("use the directory {}", path.display()));
        let is_new = !path.exists();
        DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(&unusable)?;
        let path = path.canonicalize().map_err(&unusable)?;
        if let Some(parent) = path.parent().filter(|_| is_new) {
            orrery_drivers::files::sync_dir(parent).map_err(&unusable)?;
        }
        let handle = File::open(&path).map_err(&unusable)?;
        match handle.try_lock() {
            Ok(()) => Ok(Directory {
                keys: DirectoryKeys::open(&path, key)?,
                path,
                _lock: Arc::new(handle),
                archive: None,
                objects: None,
            }),
            Err(TryLockError::WouldBlock) => Err(Error::new(
                SqlState::OBJECT_IN_USE,
                format!("another server has the directory {}", path.display()),
            )),
            Err(TryLockError::Error(error)) => Err(unusable(error)),
        }
    }

    /// Errors: F0000.
    pub(super) fn with_archive(self, config: &Config) -> Result<Directory> {
        Ok(Directory { archive: Archive::new(config, &self.path, &self.keys)?, ..self })
    }

    /// Errors: F0000.
    pub(super) fn with_object_storage(self, config: &Config) -> Result<Directory> {
        let objects = ObjectStorage::new(config.object_store.as_deref())?;
        objects.resume_drops(&self.path);
        Ok(Directory { objects: Some(objects), ..self })
    }

    pub(super) fn start_archive(&self, server: &Arc<Server>) -> Result<()> {
        if server.cluster.is_some() {
            tokio::spawn(crate::archive::load_restored_shards(server.clone(), self.keys.credentials.clone()));
        }
        self.archive.as_ref().map_or(Ok(()), |it| self.read_roles().map(|roles| it.start(server, roles)))
    }

    /// Says where the server is found, to processes that open one of its databases.
    pub(super) fn announce(&self, link: &str, socket: &Path) -> Result<()> {
        let link = self.path.join(link);
        // Nothing is written where it stands already, so that a server starts again on a full disk.
        if std::fs::read_link(&link).is_ok_and(|known| known == socket) {
            return Ok(());
        }
        let made = gone(std::fs::remove_file(&link)).and_then(|()| std::os::unix::fs::symlink(socket, &link));
        made.map_err(failed(format!("make {}", link.display())))
    }

    /// A crash may have left one.
    pub(super) fn remove_scratch_copy(&self) {
        crate::best_effort::remove_scratch_folder(&self.path.join(SCRATCH));
    }

    pub(super) fn token_path(&self) -> PathBuf {
        self.path.join(served::TOKEN_FILE)
    }

    /// The owner's token for HTTP, made where there is none.
    pub(super) fn token(&self, platform: &dyn Platform) -> Result<String> {
        let (path, fresh) = (self.token_path(), Token::hash(&platform.random::<32>()));
        // A shorter one was cut off while it was written.
        if let Some(known) = std::fs::read_to_string(&path).ok().filter(|it| it.trim().len() >= fresh.len()) {
            return Ok(known.trim().to_owned());
        }
        let file = gone(std::fs::remove_file(&path))
            .and_then(|()| File::options().write(true).create_new(true).mode(PRIVATE).open(&path));
        file.and_then(|mut file| writeln!(file, "{fresh}"))
            .map_err(failed(format!("write {}", path.display())))?;
        Ok(fresh)
    }

    fn file_of(&self, name: &str) -> PathBuf {
        self.path.join(served::file_name(name))
    }
}

impl Storage for Directory {
    fn names(&self) -> Result<Vec<String>> {
        served::database_names(&self.path).map_err(failed(format!("read {}", self.path.display())))
    }

    fn open(&self, name: &str) -> Result<Arc<dyn Driver>> {
        Ok(Arc::new(open_private(self.file_of(name))?))
    }

    fn open_shard(&self, database: u64, volume: u64) -> Result<Arc<dyn Driver>> {
        let file = shard_files::prepare(&self.path, database, volume)
            .map_err(failed("make the folder of a shard"))?;
        Ok(Arc::new(open_private(file)?.with_bytes_per_sync(shard_files::BYTES_PER_SYNC)))
    }

    fn shard_volumes(&self, database: u64) -> Vec<u64> {
        shard_files::volumes(&self.path, database)
    }

    fn disk_space(&self) -> Option<orrery_shard::DiskSpace> {
        let disk = rustix::fs::statvfs(&self.path).ok()?;
        let bytes = |block_count: u64| block_count.saturating_mul(disk.f_frsize);
        Some(orrery_shard::DiskSpace { free_bytes: bytes(disk.f_bavail), total_bytes: bytes(disk.f_blocks) })
    }

    fn remove_shards(&self, database: u64, volume: Option<u64>) -> Result<()> {
        let folder = shard_files::folder(&self.path, database, volume);
        gone(std::fs::remove_dir_all(&folder)).map_err(failed(format!("remove {}", folder.display())))
    }

    fn copy(&self, from: &str, to: &str) -> Result<()> {
        // It joins this server, which lets it into an open database without waiting for a change or a turn.
        let copy = self.file_of(to);
        self.keys.copy_database(&self.file_of(from), &copy)?;
        std::fs::set_permissions(&copy, Permissions::from_mode(PRIVATE))
            .map_err(failed(format!("protect {}", copy.display())))
    }

    fn scratch_copy(&self, name: &str) -> Result<ScratchCopy> {
        let folder = self.path.join(SCRATCH);
        self.remove_scratch_copy();
        DirBuilder::new()
            .mode(0o700)
            .create(&folder)
            .map_err(failed(format!("make {}", folder.display())))?;
        ScratchCopy::new(folder, self.size(name).unwrap_or(0), |path, options| {
            self.keys.copy_database(&self.file_of(name), path)?;
            self.keys.open_copy(path, options)
        })
    }

    fn rename(&self, from: &str, to: &str) -> Result<()> {
        let (from, to) = (self.file_of(from), self.file_of(to));
        let [old_log, new_log] = [&from, &to].map(|it| orrery_drivers::files::log_dir_of(it));
        let rename = || {
            // A node's file always has a log. It gets both names first, so that one step renames all of the database.
            if old_log.exists() {
                DirBuilder::new().mode(0o700).create(&new_log)?;
                for segment in std::fs::read_dir(&old_log)? {
                    let name = segment?.file_name();
                    std::fs::hard_link(old_log.join(&name), new_log.join(&name))?;
                }
                orrery_drivers::files::sync_dir(&new_log).and(orrery_drivers::files::sync_dir(&self.path))?;
            }
            std::fs::rename(&from, &to)?;
            orrery_drivers::files::sync_dir(&self.path)?;
            gone(std::fs::remove_dir_all(&old_log))
        };
        rename().map_err(failed(format!("rename {}", from.display())))
    }

    fn size(&self, name: &str) -> Option<u64> {
        let file = self.file_of(name);
        let log = std::fs::read_dir(orrery_drivers::files::log_dir_of(&file)).into_iter().flatten().flatten();
        Some(file.metadata().ok()?.len() + log.filter_map(|it| Some(it.metadata().ok()?.len())).sum::<u64>())
    }

    fn encryption(&self) -> Result<Option<orrery_store::Encryption>> {
        Ok(self.keys.keyring()?.map(Into::into))
    }

    fn read_roles(&self) -> Result<Option<Vec<u8>>> {
        self.keys.read_roles()
    }

    fn write_roles(&self, bytes: &[u8]) -> Result<()> {
        self.keys.write_roles(bytes)?;
        self.archive.iter().for_each(|it| it.record_roles(bytes));
        Ok(())
    }

    fn usage_hours(&self) -> Vec<u64> {
        super::usage_files::hours(&self.path)
    }

    fn read_usage(&self, hour: u64) -> Result<Option<Vec<u8>>> {
        super::usage_files::read(&self.path, hour).map_err(failed("read a file of usage"))
    }

    fn write_usage(&self, hour: u64, bytes: Option<&[u8]>) -> Result<()> {
        super::usage_files::write(&self.path, hour, bytes).map_err(failed("write a file of usage"))
    }

    fn object_store(&self, name: &str) -> Option<Arc<dyn orrery_store::pages::ObjectStore>> {
        self.objects.as_ref()?.of(&self.file_of(name))
    }

    fn is_archived(&self) -> bool {
        self.archive.is_some()
    }

    fn identity(&self, name: &str) -> Option<String> {
        served::identity(&self.file_of(name)).ok()
    }

    fn remove(&self, name: &str) -> Result<()> {
        let file = self.file_of(name);
        // The file first: without its log it would be a database that has lost commits.
        let removed = self
            .objects
            .as_ref()
            .map_or(Ok(()), |it| it.drop_database(&file))
            .and_then(|()| gone(std::fs::remove_file(&file)))
            .and_then(|()| orrery_drivers::files::sync_dir(&self.path))
            .and_then(|()| gone(std::fs::remove_dir_all(orrery_drivers::files::log_dir_of(&file))));
        removed.map_err(failed(format!("remove {}", file.display())))
    }

    fn set_aside(&self, name: &str) -> Result<String> {
        let file = self.file_of(name);
        let is_free = |folder: &PathBuf| !folder.exists();
        let folder = (1..)
            .map(|it| self.path.join(format!("aside-{it}")))
            .find(is_free)
            .expect("there is no last number");
        let set_aside = || {
            DirBuilder::new().mode(0o700).create(&folder)?;
            for part in [file.clone(), orrery_drivers::files::log_dir_of(&file)] {
                gone(std::fs::rename(&part, folder.join(part.file_name().unwrap_or_default())))?;
                orrery_drivers::files::sync_dir(&folder).and(orrery_drivers::files::sync_dir(&self.path))?;
            }
            Ok(folder.display().to_string())
        };
        set_aside().map_err(failed(format!("move {} to {}", file.display(), folder.display())))
    }
}

fn open_private(file: PathBuf) -> Result<FileDriver> {
    // The log and temporary files get the mode of this one.
    match File::options().write(true).create_new(true).mode(PRIVATE).open(&file) {
        Ok(_) => {}
        Err(_) if file.exists() => warn_unless_private(&file),
        Err(error) => return Err(failed(format!("make {}", file.display()))(error)),
    }
    FileDriver::open(file, &FileOptions::default())
}

/// A file keeps the mode that it was given: others may be meant to read it, as for backups.
pub(super) fn warn_unless_private(file: &Path) {
    if let Some(mode) =
        file.metadata().ok().map(|it| it.permissions().mode() & 0o777).filter(|it| it & 0o077 != 0)
    {
        tracing::warn!(file = %file.display(), mode = format!("{mode:04o}"), "the permissions of a file let other users read it: chmod 600 makes it private");
    }
}

/// What was not there is removed, too.
fn gone(removed: io::Result<()>) -> io::Result<()> {
    removed.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
