//! Objects in a bucket.

use super::{Object, Objects, Version};
use orrery_base::{BoxFuture, Result};
use orrery_cloud::Bucket;

impl Objects for Bucket {
    fn get<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<Option<Object>>> {
        Box::pin(Bucket::get(self, key))
    }

    fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>) -> BoxFuture<'a, Result<()>> {
        Box::pin(Bucket::put(self, key, bytes))
    }

    fn swap<'a>(
        &'a self,
        key: &'a str,
        expected: Option<Version>,
        bytes: Vec<u8>,
    ) -> BoxFuture<'a, Result<Option<Version>>> {
        Box::pin(Bucket::swap(self, key, expected, bytes))
    }

    fn folders<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        Box::pin(Bucket::folders(self, folder))
    }

    fn remove_folder<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(Bucket::remove_folder(self, folder))
    }
}
