//! Sets up the client of each service from the environment's variables.

use super::transport::Transport;
use crate::http::Url;
use crate::{misconfigured, root_cause};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::{BackoffConfig, ObjectStore, RetryConfig};
use orrery_base::Result;
use std::collections::BTreeMap;
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

const BACKOFF: BackoffConfig = BackoffConfig {
    init_backoff: Duration::from_millis(200),
    max_backoff: Duration::from_secs(5),
    base: 2.0,
};

/// Who stores a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// Amazon's, or one that speaks its protocol.
    S3,
    Google,
    Azure,
}

/// The variables that are set and not blank.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Environment(BTreeMap<String, String>);

impl Environment {
    pub fn of_process() -> Environment {
        let texts = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let trimmed = texts.map(|(name, value)| (name, value.trim().to_owned()));
        Environment(trimmed.filter(|(_, value)| !value.is_empty()).collect())
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    fn is_true(&self, name: &str) -> bool {
        self.get(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// The variables with this prefix that the library knows.
    fn settings<Key: FromStr>(&self, prefix: &str) -> impl Iterator<Item = (Key, &str)> {
        let own = self.0.iter().filter(move |(name, _)| name.starts_with(prefix));
        own.filter_map(|(name, value)| Some((name.to_ascii_lowercase().parse().ok()?, value.as_str())))
    }
}

impl Service {
    /// The service that a URL's scheme names.
    pub fn of(url: &str) -> Option<Service> {
        match url.split_once("://")? {
            ("s3", _) => Some(Service::S3),
            ("gs", _) => Some(Service::Google),
            ("az", _) => Some(Service::Azure),
            _ => None,
        }
    }

    /// Errors: F0000.
    pub(super) fn connect(
        self,
        bucket: &str,
        environment: &Environment,
        retry_timeout: Duration,
    ) -> Result<Arc<dyn ObjectStore>> {
        let ca_file = environment.get("AWS_CA_BUNDLE").filter(|_| self == Service::S3);
        let transport = Transport::new(ca_file.or(environment.get("SSL_CERT_FILE")).map(Path::new))?;
        let retry = RetryConfig { backoff: BACKOFF, max_retries: usize::MAX, retry_timeout };
        let built: object_store::Result<Arc<dyn ObjectStore>> = match self {
            Service::S3 => {
                let builder = s3(bucket, environment)?.with_http_connector(transport).with_retry(retry);
                builder.build().map(|store| Arc::new(store) as _)
            }
            Service::Google => {
                let settings = environment.settings("GOOGLE_");
                let builder = settings.fold(GoogleCloudStorageBuilder::new(), |builder, (key, value)| {
                    builder.with_config(key, value)
                });
                let builder =
                    builder.with_bucket_name(bucket).with_http_connector(transport).with_retry(retry);
                builder.build().map(|store| Arc::new(store) as _)
            }
            Service::Azure => {
                let settings = environment.settings("AZURE_");
                let builder = settings.fold(MicrosoftAzureBuilder::new(), |builder, (key, value)| {
                    builder.with_config(key, value)
                });
                let builder = environment
                    .get("IDENTITY_ENDPOINT")
                    .into_iter()
                    .fold(builder, MicrosoftAzureBuilder::with_msi_endpoint);
                let builder =
                    builder.with_container_name(bucket).with_http_connector(transport).with_retry(retry);
                builder.build().map(|store| Arc::new(store) as _)
            }
        };
        built.map_err(|error| {
            misconfigured(format!("bucket \"{bucket}\" cannot be used: {}", root_cause(&error)))
        })
    }
}

pub(super) fn is_word(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
}

fn s3(bucket: &str, environment: &Environment) -> Result<AmazonS3Builder> {
    check_s3_credentials(environment)?;
    let region =
        environment.get("AWS_REGION").or(environment.get("AWS_DEFAULT_REGION")).unwrap_or("us-east-1");
    if !is_word(region) {
        return Err(misconfigured(format!("\"{region}\" is not the name of a region")));
    }
    let endpoint = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"]
        .iter()
        .find_map(|name| environment.get(name));
    if endpoint.is_some_and(|text| !Url::parse(text).is_ok_and(|url| is_plain_endpoint(&url))) {
        return Err(misconfigured(
            "the S3 endpoint must be https://HOST[:PORT][/PATH] or http://HOST[:PORT][/PATH]",
        ));
    }
    let mut builder = AmazonS3Builder::new()
        // A wildcard certificate does not cover a name with dots.
        .with_virtual_hosted_style_request(endpoint.is_none() && !bucket.contains('.'))
        // Not all services that speak S3 have DeleteObjects.
        .with_config(AmazonS3ConfigKey::DisableBulkDelete, "true");
    // A bucket with Object Lock refuses an upload without a checksum.
    if !environment
        .get("AWS_REQUEST_CHECKSUM_CALCULATION")
        .is_some_and(|when| when.eq_ignore_ascii_case("when_required"))
    {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    if let Some(metadata) = environment.get("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
        builder = builder.with_metadata_endpoint(metadata.trim_end_matches('/'));
    }
    let builder =
        environment.settings("AWS_").fold(builder, |builder, (key, value)| builder.with_config(key, value));
    Ok(builder.with_bucket_name(bucket).with_region(region))
}

fn is_plain_endpoint(url: &Url) -> bool {
    matches!(url.scheme(), "http" | "https")
        && url.username().is_empty()
        && url.password().is_none()
        && url.query().is_none()
}

/// Without credentials the library asks the instance's metadata service. That must not stand in for an identity that was asked for.
fn check_s3_credentials(environment: &Environment) -> Result<()> {
    let needs = |what: &str| Err(misconfigured(format!("a bucket needs {what}")));
    let has_pair = |first: &str, second: &str| match (environment.has(first), environment.has(second)) {
        (true, false) => needs(second),
        (has_first, _) => Ok(has_first),
    };
    let is_given = environment.is_true("AWS_SKIP_SIGNATURE")
        || has_pair("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")?
        || has_pair("AWS_SECRET_ACCESS_KEY", "AWS_ACCESS_KEY_ID")?
        || has_pair("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN")?
        || environment.has("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
        || has_pair("AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")?;
    if is_given {
        return Ok(());
    }
    if environment.has("AWS_PROFILE") {
        return Err(misconfigured("a bucket needs AWS_ACCESS_KEY_ID, since profiles are not read")
            .with_hint(
                "\"aws configure export-credentials --format env\" prints the variables of a profile.",
            ));
    }
    if environment.is_true("AWS_EC2_METADATA_DISABLED") {
        return needs("AWS_ACCESS_KEY_ID, or a role").map(drop);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(variables: &str) -> Option<String> {
        let pairs = variables.split_whitespace().filter_map(|pair| pair.split_once('='));
        let environment =
            Environment(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect());
        s3("shop", &environment).err().map(|error| error.message().to_owned())
    }

    #[test]
    fn half_an_identity_is_refused() {
        assert_eq!(refusal("AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b AWS_PROFILE=p"), None);
        assert_eq!(
            refusal("AWS_WEB_IDENTITY_TOKEN_FILE=f AWS_ROLE_ARN=r AWS_EC2_METADATA_DISABLED=true"),
            None
        );
        for (variables, named) in [
            ("AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY"),
            ("AWS_SECRET_ACCESS_KEY=b", "AWS_ACCESS_KEY_ID"),
            ("AWS_WEB_IDENTITY_TOKEN_FILE=f", "AWS_ROLE_ARN"),
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI=u", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
            ("AWS_PROFILE=p", "profiles"),
            ("AWS_EC2_METADATA_DISABLED=TRUE", "or a role"),
            ("AWS_SKIP_SIGNATURE=true AWS_ENDPOINT_URL=localhost:9000", "endpoint"),
            ("AWS_SKIP_SIGNATURE=true AWS_REGION=a/b", "region"),
        ] {
            assert!(refusal(variables).is_some_and(|message| message.contains(named)), "{variables}");
        }
    }
}
