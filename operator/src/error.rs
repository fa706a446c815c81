//! Why a round failed. The text goes into a condition, and the round is retried.

pub type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("Kubernetes: {}", match .0 { kube::Error::Api(it) => it.message.clone(), it => it.to_string() })]
    Kubernetes(#[from] kube::Error),
    #[error("{kind} {name} exists, and does not belong to this cluster")]
    NotOwned { kind: String, name: String },
    #[error("Secret {name} has no valid entry \"{entry}\"")]
    Secret { name: String, entry: &'static str },
    #[error("orrery cluster {verb}: {message}")]
    Command { verb: String, message: String },
    #[error("{message} ({code})")]
    Sql { code: String, message: String },
    #[error("the node did not answer in time")]
    Timeout(#[from] tokio::time::error::Elapsed),
    #[error("unexpected answer: {0}")]
    Json(#[from] serde_json::Error),
    #[error("HTTP: {0}")]
    Http(#[from] hyper::Error),
    #[error(transparent)]
    Io(#[from] std::io::Error),
}
