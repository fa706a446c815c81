//! TLS as libpq's parameters and default files ask for it.

use super::Address;
use super::address::SslMode;
use super::default_files::is_exposed;
use orrery_tls::rustls::pki_types::{CertificateRevocationListDer, PrivateKeyDer, ServerName};
use orrery_tls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use orrery_tls::rustls::version::{TLS12, TLS13};
use orrery_tls::rustls::{ClientConfig, ClientConnection, StreamOwned, SupportedProtocolVersion};
use orrery_tls::{Authorities, NameCheck, Trust, read_pem};
use orrerydb::{Error, Result, SqlState};
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::Arc;

/// The name of PostgreSQL's protocol in ALPN.
const PROTOCOL: &[u8] = b"postgresql";

pub type TlsStream = StreamOwned<ClientConnection, TcpStream>;

/// The handshake is still to be done. Errors: F0000.
pub fn wrap(socket: TcpStream, address: &Address, host: &str) -> Result<TlsStream> {
    let connection = || -> Result<ClientConnection, String> {
        let name = ServerName::try_from(host.to_owned()).map_err(|error| error.to_string())?;
        ClientConnection::new(Arc::new(config(address)?), name).map_err(|error| error.to_string())
    };
    let connection = connection()
        .map_err(|why| Error::new(SqlState::CONFIG_FILE_ERROR, format!("could not set up TLS: {why}")))?;
    Ok(StreamOwned::new(connection, socket))
}

fn config(address: &Address) -> Result<ClientConfig, String> {
    let builder = trust(address)?.builder(&versions(address)).map_err(|error| error.to_string())?;
    let chain = named_or_default(address, "sslcert", "postgresql.crt")
        .filter(|_| address.get("sslcertmode") != Some("disable"));
    // As in libpq, a certificate that is not there is not shown, and the server says whether it needs one.
    let mut config = match chain.filter(|path| path.exists() || address.get("sslkey").is_some()) {
        Some(chain) => {
            let key =
                address.get("sslkey").map_or_else(|| address.home.tls_file("postgresql.key"), PathBuf::from);
            if address.get("sslkey").is_none() && is_exposed(&key, true) {
                return Err(format!("others may use {}: give it the mode 0600", key.display()));
            }
            let key = read_pem::<PrivateKeyDer<'_>>(&key, "key that is not encrypted")?.swap_remove(0);
            // The library's own comparison with the key would parse the certificate, and knows only X.509 version 3.
            let signer = orrery_tls::provider()
                .key_provider
                .load_private_key(key)
                .map_err(|error| error.to_string())?;
            let certified = CertifiedKey::new(read_pem(&chain, "certificate")?, signer);
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(certified)))
        }
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![PROTOCOL.to_vec()];
    config.enable_sni = address.integer("sslsni") != Some(0);
    Ok(config)
}

fn trust(address: &Address) -> Result<Trust, String> {
    let default_file = address.home.tls_file("root.crt");
    let file = match (address.get("sslrootcert"), address.ssl_mode) {
        (Some(path), _) => Some(PathBuf::from(path)),
        (None, SslMode::VerifyCa | SslMode::VerifyFull) => Some(default_file),
        (None, SslMode::Require) => default_file.exists().then_some(default_file),
        (None, _) if address.get("channel_binding") == Some("require") => {
            default_file.exists().then_some(default_file)
        }
        // libpq would answer a failed check by connecting without TLS, which is no safer.
        (None, SslMode::Disable | SslMode::Allow | SslMode::Prefer) => None,
    };
    let authorities = match file {
        None => {
            return Ok(Trust {
                authorities: Authorities::Any,
                revocation_lists: Vec::new(),
                names: NameCheck::Off,
            });
        }
        Some(_) if address.get("sslrootcert") == Some("system") => Authorities::System,
        Some(path) => Authorities::Listed(read_pem(&path, "certificate")?),
    };
    let names = if address.ssl_mode == SslMode::VerifyFull {
        NameCheck::AlternativeOrCommonName
    } else {
        NameCheck::Off
    };
    Ok(Trust { authorities, revocation_lists: revocation_lists(address)?, names })
}

fn revocation_lists(address: &Address) -> Result<Vec<CertificateRevocationListDer<'static>>, String> {
    let mut paths = Vec::new();
    if let Some(folder) = address.get("sslcrldir") {
        let unreadable = |error: std::io::Error| format!("could not use {folder}: {error}");
        for entry in std::fs::read_dir(folder).map_err(unreadable)? {
            // `openssl rehash` names the lists HASH.r0, HASH.r1 and so on.
            let path = entry.map_err(unreadable)?.path();
            let number = path
                .extension()
                .and_then(|extension| extension.to_str()?.strip_prefix('r')?.parse::<u32>().ok());
            paths.extend(number.map(|_| path));
        }
        if paths.is_empty() {
            return Err(format!(
                "could not use {folder}: it has no revocation list that \"openssl rehash\" has named"
            ));
        }
        paths.extend(address.get("sslcrl").map(PathBuf::from));
    } else {
        paths.extend(named_or_default(address, "sslcrl", "root.crl"));
    }
    let lists = paths.iter().map(|path| read_pem(path, "revocation list")).collect::<Result<Vec<_>, _>>()?;
    Ok(lists.concat())
}

fn versions(address: &Address) -> Vec<&'static SupportedProtocolVersion> {
    // The names sort as the versions do.
    let bound = |name| address.get(name).map(str::to_ascii_lowercase);
    let is_allowed = |version: &str| {
        bound("ssl_min_protocol_version").is_none_or(|min| *min <= *version)
            && bound("ssl_max_protocol_version").is_none_or(|max| *version <= *max)
    };
    let all = [("tlsv1.2", &TLS12), ("tlsv1.3", &TLS13)];
    all.into_iter().filter(|(name, _)| is_allowed(name)).map(|(_, version)| version).collect()
}

/// The file that a parameter names, or else the default one if it exists.
fn named_or_default(address: &Address, parameter: &str, default: &str) -> Option<PathBuf> {
    address
        .get(parameter)
        .map(PathBuf::from)
        .or_else(|| Some(address.home.tls_file(default)).filter(|path| path.exists()))
}
