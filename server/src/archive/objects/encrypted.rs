//! Encrypts an archive's objects. Each is an envelope of its own, which the keys of its time open. The manifest has only
//! names, times and sizes, and stays in clear.

use super::{Object, Objects, Version};
use crate::archive::manifest::OBJECTS;
use orrery_base::{BoxFuture, Error, Result, SqlState};
use orrery_cipher::{Credentials, open_envelope};
use orrerydb::DirectoryKeys;
use std::sync::Arc;

/// Without keys it changes nothing, but refuses encrypted objects.
pub(in crate::archive) struct Encrypted {
    pub inner: Arc<dyn Objects>,
    pub credentials: Option<Credentials>,
    /// `None` for a reader.
    pub keys: Option<DirectoryKeys>,
}

impl Objects for Encrypted {
    fn get<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<Option<Object>>> {
        Box::pin(async move {
            let (bytes, version) = match self.inner.get(key).await? {
                Some(object) if key.starts_with(OBJECTS) => object,
                other => return Ok(other),
            };
            match open_envelope(self.credentials.as_ref(), key, bytes) {
                Ok(content) => Ok(Some((content, version))),
                // What a writer cannot open is of no use to it, and damage makes it upload a new base.
                Err(error) if self.keys.is_some() && error.code() != SqlState::DATA_CORRUPTED => {
                    Err(Error::corrupt(format!("{key}: {}", error.message())))
                }
                Err(error) => Err(error),
            }
        })
    }

    fn put<'a>(&'a self, key: &'a str, mut bytes: Vec<u8>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let keys = self
                .keys
                .as_ref()
                .ok_or_else(|| Error::internal("a restore writes nothing to its archive"))?;
            if key.starts_with(OBJECTS)
                && let Some(keyring) = keys.keyring()?
            {
                bytes = keyring.envelope(key, &bytes);
            }
            self.inner.put(key, bytes).await
        })
    }

    fn swap<'a>(
        &'a self,
        key: &'a str,
        expected: Option<Version>,
        bytes: Vec<u8>,
    ) -> BoxFuture<'a, Result<Option<Version>>> {
        self.inner.swap(key, expected, bytes)
    }

    fn folders<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        self.inner.folders(folder)
    }

    fn remove_folder<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<()>> {
        self.inner.remove_folder(folder)
    }
}
