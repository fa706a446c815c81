//! The readers of files as tables. Parquet, Arrow files, xlsx and zstd come with the default feature `formats`, and URLs with `cloud`.

use crate::Database;
use orrery_base::{Governor, Result};
use orrery_engine::external::{
    ExternalFiles, FileBytes, FileEncoder, FileOption, FileRequest, FileSink, FileTable,
};
use orrery_files::Files;
use std::sync::Arc;

/// For the server, which drives the engine itself, and for `orrery import`.
pub fn shared_files() -> &'static Files {
    #[cfg(feature = "formats")]
    const FORMATS: &dyn orrery_files::Formats = &orrery_formats::Full;
    #[cfg(not(feature = "formats"))]
    const FORMATS: &dyn orrery_files::Formats = &orrery_files::Lean;
    #[cfg(feature = "cloud")]
    static URLS: orrery_cloud::UrlFiles = orrery_cloud::UrlFiles { allowed: orrery_cloud::Allowed::All };
    #[cfg(not(feature = "cloud"))]
    static URLS: orrery_files::NoUrls = orrery_files::NoUrls;
    static FILES: Files = Files { formats: FORMATS, urls: &URLS };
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

    fn read_url(&self, url: &str, governor: &Arc<Governor>) -> Result<Box<dyn FileBytes>> {
        shared_files().read_url(url, governor)
    }

    fn write_url(&self, url: &str, governor: &Arc<Governor>) -> Result<Box<dyn FileSink>> {
        shared_files().write_url(url, governor)
    }
}
