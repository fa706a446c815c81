//! Picks up a renewed certificate without a reload. Kubernetes and ACME clients replace the files, and send no signal.

use crate::config::Config;
use crate::server::Server;
use orrery_base::hash::hash64;
use std::sync::Arc;
use std::time::Duration;

const LOOK_INTERVAL: Duration = Duration::from_secs(2);

/// Follows the files of TLS for as long as it is polled.
pub(super) struct Renewals {
    server: Arc<Server>,
    /// The hash of the files that were last tried.
    tried: u64,
}

impl Renewals {
    /// `seen` is the [`fingerprint`] from before the server read the files.
    pub fn new(server: Arc<Server>, seen: u64) -> Renewals {
        Renewals { server, tried: seen }
    }

    pub async fn follow(&mut self) -> ! {
        loop {
            tokio::time::sleep(LOOK_INTERVAL).await;
            // Other changes of the configuration file still wait for a reload.
            let config = self.server.loaded().config.clone();
            if config.tls_certificate.is_none() {
                continue;
            }
            let current = self.server.platform.blocking(|| fingerprint(&config));
            if std::mem::replace(&mut self.tried, current) != current {
                match self.server.reload(config) {
                    Ok(()) => tracing::info!("read the changed files of TLS"),
                    // A certificate may have come before its key, which is then another change.
                    Err(error) => {
                        tracing::warn!(%error, "the files of TLS have changed, and the old ones hold")
                    }
                }
            }
        }
    }
}

/// A hash of the contents of the files of TLS. One that cannot be read counts as empty.
pub(super) fn fingerprint(config: &Config) -> u64 {
    let paths = [&config.tls_certificate, &config.tls_key, &config.tls_client_ca, &config.tls_client_crl];
    paths.into_iter().flatten().fold(0, |hash, path| hash64(hash, &std::fs::read(path).unwrap_or_default()))
}
