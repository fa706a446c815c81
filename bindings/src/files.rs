//! The readers of files as tables. Parquet, Arrow files, xlsx and zstd come with the default feature `formats`.

use crate::Database;
use orrery_base::{Governor, Result};
use orrery_engine::external::{ExternalFiles, FileEncoder, FileOption, FileRequest, FileTable};
use orrery_files::Files;

/// For the server, which drives the engine itself, and for `orrery import`.
pub fn shared_files() -> &'static Files {
    #[cfg(feature = "formats")]
    static FILES: Files = Files { formats: &orrery_formats::Full };
    #[cfg(not(feature = "formats"))]
    static FILES: Files = Files { formats: &orrery_files::Lean };
    &FILES
}

impl Database {
    /// Not for a database over a user's driver, which decides itself what files a statement reaches.
    pub(crate) fn with_external_files(self) -> Database {
        self.0.embedded().inspect(|engine| engine.set_external_files(&SessionFiles));
        self
    }
}

/// Reads relative paths from the working directory of the session's own process.
struct SessionFiles;

impl ExternalFiles for SessionFiles {
    fn open(&self, request: &FileRequest, governor: &Governor) -> Result<std::sync::Arc<dyn FileTable>> {
        #[cfg(unix)]
        return shared_files().open_in(&crate::sharing::working_directory()?, request, governor);
        #[cfg(not(unix))]
        shared_files().open(request, governor)
    }

    fn parquet_encoder(
        &self,
        fields: &[orrery_engine::Field],
        options: &[FileOption],
    ) -> Result<Box<dyn FileEncoder>> {
        shared_files().parquet_encoder(fields, options)
    }
}
