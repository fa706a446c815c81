//! An OpenAI-compatible endpoint for chat completions. Only the operator's configuration or environment names it.

use super::prefix;
use crate::config::invalid;
use crate::post::{Retry, Target};
use orrery_base::{Error, Result, SqlState};
use serde::Deserialize;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::Semaphore;

/// `external_routine_exception`
pub(crate) const ENDPOINT_FAILED: SqlState = SqlState::EXTERNAL_ROUTINE_EXCEPTION;
const TIMEOUT_SECONDS: u32 = 120;
const CONCURRENT_COUNT_MAX: usize = 8;

/// The table `[ask]` of the configuration.
#[derive(Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AskConfig {
    /// What comes before `/chat/completions`.
    url: Option<String>,
    model: Option<String>,
    key_file: Option<PathBuf>,
    #[serde(skip)]
    key: Option<String>,
    ca_file: Option<String>,
    timeout_seconds: Option<u32>,
}

impl AskConfig {
    /// Takes what is missing from the process's environment.
    #[must_use]
    pub fn or_environment(self) -> AskConfig {
        let variable = |name| std::env::var(name).ok().filter(|it| !it.is_empty());
        AskConfig {
            url: self.url.or_else(|| variable("ORRERY_ASK_URL")),
            model: self.model.or_else(|| variable("ORRERY_ASK_MODEL")),
            key: variable("ORRERY_ASK_KEY"),
            ca_file: self.ca_file.or_else(|| variable("SSL_CERT_FILE")),
            ..self
        }
    }
}

/// See the module.
pub struct Endpoint {
    target: Target,
    pub(crate) model: String,
    key: Option<String>,
    turns: Semaphore,
}

impl Endpoint {
    /// `None` if none is configured. Errors: F0000.
    pub fn new(config: &AskConfig) -> Result<Option<Endpoint>> {
        let Some(url) = &config.url else { return Ok(None) };
        let model = config.model.clone().ok_or_else(|| {
            invalid("the endpoint for questions needs a model: set ORRERY_ASK_MODEL, or model in [ask]")
        })?;
        let read = |path: &PathBuf| {
            std::fs::read_to_string(path)
                .map_err(|why| invalid(format!("could not read {}: {why}", path.display())))
        };
        let key = config.key_file.as_ref().map(read).transpose()?.or_else(|| config.key.clone());
        let key = key.map(|it| it.trim().to_owned()).filter(|it| !it.is_empty());
        let timeout = Duration::from_secs(config.timeout_seconds.unwrap_or(TIMEOUT_SECONDS).max(1).into());
        let mut target = Target::new(url, "/chat/completions", config.ca_file.clone(), timeout)
            .map_err(|it| it.reworded(|why| format!("the endpoint for questions: {why}")))?;
        target.set_header("content-type", "application/json")?;
        key.iter().try_for_each(|it| target.set_header("authorization", &format!("Bearer {it}")))?;
        Ok(Some(Endpoint { target, model, key, turns: Semaphore::new(CONCURRENT_COUNT_MAX) }))
    }

    /// 55000
    pub fn missing() -> Error {
        Error::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "no endpoint is configured for questions in words").with_hint(
            "Set ORRERY_ASK_URL to an OpenAI-compatible endpoint, such as http://localhost:11434/v1, with ORRERY_ASK_MODEL \
             and, if it needs one, ORRERY_ASK_KEY. A server also takes url, model and key_file under [ask] in its configuration.",
        )
    }

    /// The model's next message. Errors: 38000, with the endpoint's reason as its detail; 53400.
    pub(super) async fn complete(&self, messages: &[Value]) -> Result<String> {
        let _turn = self.turns.try_acquire().map_err(|_| {
            Error::new(
                SqlState::CONFIGURATION_LIMIT_EXCEEDED,
                "too many questions are waiting for the endpoint",
            )
        })?;
        let failed = |what: &str, why: &str| {
            let why = self.key.as_ref().map_or_else(|| why.to_owned(), |key| why.replace(key, "[key]"));
            Error::new(ENDPOINT_FAILED, format!("the endpoint for questions {what}"))
                .with_detail(prefix(&why, 500).replace(char::is_control, " "))
        };
        // Some models refuse a temperature or a limit on tokens, so neither is sent.
        let body = json!({ "model": self.model, "messages": messages }).to_string();
        let response = self
            .target
            .post(body.into(), Retry::WhenBusy)
            .await
            .map_err(|why| failed("did not answer", &why))?;
        let answer: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let whole = String::from_utf8_lossy(&response.body);
        if !response.status.is_success() {
            let why = answer["error"]["message"].as_str().unwrap_or(&whole);
            return Err(failed(&format!("answered {}", response.status), why));
        }
        let choice = &answer["choices"][0];
        // Half a query may bind, and mean something else.
        if choice["finish_reason"] == "length" {
            return Err(failed("cut its answer short", "The model has reached its limit on tokens."));
        }
        match &choice["message"]["content"] {
            Value::String(text) => Ok(text.clone()),
            // Some models give their reasoning and their answer as parts.
            Value::Array(parts) => Ok(parts
                .iter()
                .filter(|it| it["type"] == "text")
                .filter_map(|it| it["text"].as_str())
                .collect()),
            _ => Err(failed("sent no chat completion", &whole)),
        }
    }
}
