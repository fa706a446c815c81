//! Which URLs SQL may name. A server's statements run with the server's credentials and inside its network, so its operator lists them.

use super::web::is_web;
use crate::http::Url;
use crate::{Service, misconfigured};
use orrery_base::{Error, Result};
use orrery_files::without_secrets;
use percent_encoding::percent_decode_str;

#[derive(Clone)]
pub enum Allowed {
    /// In a process whose user writes the statements.
    All,
    /// These, and what is in them as folders. Each ends with a slash.
    Below(Vec<String>),
}

impl Allowed {
    /// Errors: F0000.
    pub fn below(prefixes: &[String]) -> Result<Allowed> {
        let folder = |prefix: &String| {
            let normal = normalized(prefix).filter(|_| {
                !prefix.contains(['*', '?', '[', '#']) || is_web(prefix) && !prefix.contains(['*', '?', '#'])
            });
            normal.ok_or_else(|| {
                misconfigured(format!("\"{prefix}\" is not the prefix of URLs, such as s3://BUCKET/FOLDER/ or https://HOST/FOLDER/"))
            })
        };
        prefixes.iter().map(folder).collect::<Result<_>>().map(Allowed::Below)
    }

    /// Errors: 42501.
    pub(super) fn check(&self, url: &str) -> Result<()> {
        let Allowed::Below(folders) = self else { return Ok(()) };
        if normalized(url).is_some_and(|normal| folders.iter().any(|folder| normal.starts_with(folder))) {
            return Ok(());
        }
        Err(Error::denied(format!("this server may not open \"{}\"", without_secrets(url)))
            .with_hint("Its operator lists the prefixes of such URLs under file_urls in the configuration."))
    }
}

/// The URL without its query, and with a slash at its end. `None` if it is malformed, or a server might resolve it to another folder.
fn normalized(url: &str) -> Option<String> {
    let (origin, path) = if is_web(url) {
        let parsed = Url::parse(url).ok()?;
        let path = percent_decode_str(parsed.path()).decode_utf8().ok()?.into_owned();
        // Some servers decode twice, take a backslash for a slash, or cut a segment at a semicolon.
        let lower = path.to_ascii_lowercase();
        let hides_separator =
            ["%2e", "%2f", "%5c", "%25", "%3b", "%c0", "%u", "\\"].iter().any(|piece| lower.contains(piece));
        if hides_separator || path.split('/').any(|segment| segment.starts_with("..;")) {
            return None;
        }
        (parsed.origin().ascii_serialization(), path)
    } else {
        let (scheme, rest) = url.split_once("://").filter(|_| Service::of(url).is_some())?;
        let (bucket, path) = rest.split_once('/').unwrap_or((rest, ""));
        (
            Some(bucket).filter(|name| !name.is_empty()).map(|name| format!("{scheme}://{name}"))?,
            format!("/{path}"),
        )
    };
    let climbs = path.split('/').any(|segment| matches!(segment, "." | ".."));
    (!climbs).then(|| format!("{origin}{}/", path.trim_end_matches('/')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_is_a_folder() {
        let prefixes = ["s3://lake/public", "gs://all", "https://example.com/open/"].map(str::to_owned);
        let allowed = Allowed::below(&prefixes).unwrap();
        for url in [
            "s3://lake/public/a.csv",
            "s3://lake/public/**/*.csv",
            "gs://all/a",
            "https://EXAMPLE.com:443/open/a%20b?c=/..",
            "https://example.com/open/at=00%253A00/a",
        ] {
            assert!(allowed.check(url).is_ok(), "{url}");
        }
        for url in [
            "s3://lake/publicity/a.csv",
            "s3://lake/public*/a.csv",
            "s3://lake/public/../secret",
            "s3://all/a",
            "gs://allies/a",
            "http://example.com/open/a",
            "https://example.com.example.org/open/a",
            "https://example.com@example.org/open/a",
            "https://example.com/open/../a",
            "https://example.com/open/%2e%2e/a",
            "https://example.com/open/..%2fa",
            "https://example.com/open/%252e%252e/a",
            "https://example.com/open/..;/a",
        ] {
            assert!(allowed.check(url).is_err(), "{url}");
        }
        for prefix in ["", "s3://", "/data", "ftp://host/", "s3://lake/*", "https://"] {
            assert!(Allowed::below(&[prefix.to_owned()]).is_err(), "{prefix}");
        }
    }
}
