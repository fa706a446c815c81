//! The readers of files as tables. Parquet, Arrow files, xlsx and zstd come with the default feature `formats`.

use crate::Database;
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
        self.0.embedded().inspect(|engine| engine.set_external_files(shared_files()));
        self
    }
}
