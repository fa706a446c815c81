//! Encryption at rest (`docs/operating/security.md`): keys, their changes, and the conversion of files.

#[cfg(not(target_family = "wasm"))]
mod convert;
#[cfg(not(target_family = "wasm"))]
mod directory;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod files;
mod key;
mod words;

#[cfg(not(target_family = "wasm"))]
pub use directory::DirectoryKeys;
pub use key::Key;
pub use words::KeySource;

use crate::database::{Database, Engine};
use orrery_base::Result;

/// A change of the keys that open a database.
#[derive(Clone, Debug)]
pub struct KeyChange(pub(crate) orrery_cipher::KeyChange);

impl KeyChange {
    /// Lets `key` open the database too, under `name`. The first key is named `default`.
    pub fn add(name: &str, key: &Key) -> KeyChange {
        let mut salt = [0; 16];
        key.entropy.fill(&mut salt);
        KeyChange(orrery_cipher::KeyChange::Add { name: name.to_owned(), secret: key.secret.clone(), salt })
    }

    /// Removes a key. Whoever had it may have kept the data key, so rotate afterwards.
    pub fn remove(name: &str) -> KeyChange {
        KeyChange(orrery_cipher::KeyChange::Remove { name: name.to_owned() })
    }

    /// Encrypts everything again under a new data key. All keys that open the database still do.
    pub fn rotate() -> KeyChange {
        KeyChange(orrery_cipher::KeyChange::Rotate)
    }
}

impl Database {
    /// Changes the keys while the database is in use. A rotation that cannot finish yet returns what it waits for, and goes
    /// on in the background.
    ///
    /// Errors: 55000 if it is not encrypted; 42710 and 42704 for a name that exists or does not; 55006 if this process would
    /// be left without a key.
    pub fn change_keys(&self, change: &KeyChange) -> Result<Option<String>> {
        self.0.check_process()?;
        match &self.0.engine {
            Engine::Embedded(engine) => {
                orrery_drivers::run(&*self.0.driver, engine.change_keys(change.0.clone()))
            }
            #[cfg(unix)]
            Engine::Attached(server) => server.change_keys(&change.0),
            #[cfg(not(target_family = "wasm"))]
            Engine::Simulated(_) => Err(crate::simulated::refused("a change of keys")),
            #[cfg(not(target_family = "wasm"))]
            Engine::Remote(_) => Err(crate::remote::refused("a change of keys")),
        }
    }
}
