//! A query over a node's HTTP API.

use super::{Credentials, HTTP_PORT, Tls};
use crate::error::{Error, Result};
use http_body_util::BodyExt;
use hyper::Request;
use hyper::body::Bytes;
use hyper::header::{AUTHORIZATION, CONNECTION, HOST};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, crypto};

const TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Deserialize)]
#[serde(untagged)]
enum Answer<R> {
    Rows { rows: Vec<R> },
    Failed { error: Failure },
}

#[derive(Deserialize)]
struct Failure {
    code: String,
    message: String,
}

pub async fn query<R: DeserializeOwned>(
    at: IpAddr,
    credentials: &Credentials,
    database: &str,
    sql: &str,
) -> Result<Vec<R>> {
    let address = SocketAddr::new(at, HTTP_PORT);
    let request = Request::post("/api/v1/query")
        .header(HOST, address.to_string())
        .header(CONNECTION, "close")
        .header(AUTHORIZATION, format!("Bearer {}", credentials.token))
        .body(json!({ "database": database, "sql": sql }).to_string())
        .map_err(io::Error::other)?;
    let exchange = async {
        let stream = TcpStream::connect(address).await?;
        match &credentials.tls {
            Some(tls) => send(secure(stream, tls).await?, request).await,
            None => send(stream, request).await,
        }
    };
    match serde_json::from_slice(&tokio::time::timeout(TIMEOUT, exchange).await??)? {
        Answer::Rows { rows } => Ok(rows),
        Answer::Failed { error: Failure { code, message } } => Err(Error::Sql { code, message }),
    }
}

async fn secure(stream: TcpStream, tls: &Tls) -> io::Result<TlsStream<TcpStream>> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(tls.certificates.as_bytes()).flatten());
    #[expect(deprecated, reason = "it lacks post-quantum algorithms, but so do the nodes, which use it too")]
    let config = ClientConfig::builder_with_provider(Arc::new(crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let name = ServerName::try_from(tls.server_name.clone()).map_err(io::Error::other)?;
    TlsConnector::from(Arc::new(config)).connect(name, stream).await
}

async fn send(stream: impl AsyncRead + AsyncWrite + Unpin, request: Request<String>) -> Result<Bytes> {
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(hyper_util::rt::TokioIo::new(stream)).await?;
    let body = async move { sender.send_request(request).await?.into_body().collect().await };
    // An error of the connection also fails the request.
    Ok(tokio::join!(body, connection).0?.to_bytes())
}
