//! An HTTP/1.1 client for one endpoint, with TLS, kept connections and timeouts. It follows no redirect.

use crate::config::invalid;
use crate::platform::Stream;
use axum::body::{Body, Bytes};
use hyper::body::Body as _;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::{Request, Response, Uri};
use hyper_util::rt::TokioIo;
use orrery_base::Result;
use orrery_base::task::lock;
use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, crypto};

/// How long the endpoint may be silent.
const TIMEOUT: Duration = Duration::from_secs(10);
/// An upload gets one more second for this many bytes.
const UPLOAD_BYTES_PER_SECOND_MIN: usize = 64 << 10;
/// Far above any object of an archive.
const RESPONSE_BYTES_MAX: usize = 1 << 30;
const IDLE_COUNT_MAX: usize = 16;
/// Where Debian, Red Hat, SUSE, and Alpine or macOS have their certificate authorities.
const CA_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

pub(crate) struct Client {
    /// For the `Host` header.
    pub authority: String,
    pub response_bytes_max: usize,
    /// How long the endpoint may be silent, once it is connected.
    pub timeout: Duration,
    host: String,
    port: u16,
    tls: Option<TlsConnector>,
    idle: Mutex<Vec<SendRequest<Body>>>,
}

impl Client {
    /// Errors: F0000.
    pub fn new(url: &str, ca_bundle: Option<String>) -> Result<Client> {
        let malformed = || invalid("the S3 endpoint must be https://HOST[:PORT] or http://HOST[:PORT]");
        let uri = url
            .parse::<Uri>()
            .ok()
            .filter(|it| it.path() == "/" && !url.contains('@'))
            .ok_or_else(malformed)?;
        let (tls, default_port) = match uri.scheme_str() {
            Some("https") => (Some(connector(ca_bundle)?), 443),
            Some("http") => (None, 80),
            _ => return Err(malformed()),
        };
        let authority = uri
            .authority()
            .filter(|it| it.port().is_some() || it.host() == it.as_str())
            .ok_or_else(malformed)?;
        Ok(Client {
            authority: authority.to_string(),
            host: authority.host().trim_matches(['[', ']']).to_owned(),
            port: authority.port_u16().unwrap_or(default_port),
            tls,
            response_bytes_max: RESPONSE_BYTES_MAX,
            timeout: TIMEOUT,
            idle: Mutex::default(),
        })
    }

    pub async fn send(&self, request: Request<Bytes>) -> io::Result<Response<Vec<u8>>> {
        let mut sender = timeout(TIMEOUT, self.connection()).await??;
        let limit =
            self.timeout + Duration::from_secs((request.body().len() / UPLOAD_BYTES_PER_SECOND_MIN) as u64);
        let response = timeout(limit, sender.send_request(request.map(Body::from))).await;
        if !matches!(response, Ok(Ok(_))) {
            // What has cut this connection has probably cut the idle ones too.
            lock(&self.idle).clear();
        }
        let ((head, mut body), mut bytes) = (response?.map_err(io::Error::other)?.into_parts(), Vec::new());
        while let Some(frame) =
            timeout(self.timeout, std::future::poll_fn(|it| Pin::new(&mut body).poll_frame(it))).await?
        {
            bytes.extend_from_slice(&frame.map_err(io::Error::other)?.into_data().unwrap_or_default());
            if bytes.len() > self.response_bytes_max {
                return Err(io::Error::other("the response is too large"));
            }
        }
        let mut idle = lock(&self.idle);
        idle.truncate(IDLE_COUNT_MAX - 1);
        idle.push(sender);
        Ok(Response::from_parts(head, bytes))
    }

    async fn connection(&self) -> io::Result<SendRequest<Body>> {
        let take_idle = || lock(&self.idle).pop();
        while let Some(mut sender) = take_idle() {
            if sender.ready().await.is_ok() {
                return Ok(sender);
            }
        }
        let socket = TcpStream::connect((self.host.as_str(), self.port)).await?;
        socket.set_nodelay(true)?;
        let stream: Box<dyn Stream> = match &self.tls {
            Some(tls) => {
                let name = ServerName::try_from(self.host.clone()).map_err(io::Error::other)?;
                Box::new(tls.connect(name, socket).await?)
            }
            None => Box::new(socket),
        };
        let (sender, connection) = handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        tokio::spawn(connection);
        Ok(sender)
    }
}

fn connector(ca_bundle: Option<String>) -> Result<TlsConnector> {
    let path = ca_bundle.as_deref().or_else(|| CA_BUNDLES.into_iter().find(|it| Path::new(it).exists()));
    let path = path.ok_or_else(|| {
        invalid("no certificate authorities were found: set AWS_CA_BUNDLE, or an issuer's ca_file")
    })?;
    let unusable = |why: &dyn std::fmt::Display| invalid(format!("could not use {path}: {why}"));
    let certificates = CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let mut roots = RootCertStore::empty();
    if roots.add_parsable_certificates(certificates.map_err(|error| unusable(&error))?).0 == 0 {
        return Err(unusable(&"it has no certificate"));
    }
    #[expect(deprecated, reason = "the server's listeners use this provider too")]
    let provider = Arc::new(crypto::ring::default_provider());
    let versions = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config =
        versions.map_err(|error| unusable(&error))?.with_root_certificates(roots).with_no_client_auth();
    Ok(Arc::new(config).into())
}
