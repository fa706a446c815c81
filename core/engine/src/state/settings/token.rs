//! What a session knows of its verified token, and the settings through which policies read that. Nothing in the session can change them.

use super::Settings;
use orrery_base::{Error, SqlState};
use std::collections::BTreeMap;

/// Set by the server, once.
#[derive(Clone, Debug, PartialEq)]
pub struct VerifiedToken {
    /// A JSON object.
    pub claims: String,
    /// It comes from an identity provider, so its holder is an end user.
    pub is_jwt: bool,
    /// How the audit log names its holder.
    pub holder: String,
    /// The values of the settings that it [governs](VerifiedToken::governs), by their names in lower case.
    pub settings: BTreeMap<String, String>,
}

impl VerifiedToken {
    /// Any holder of a role's tokens may have written the code that a job runs as that role. So the job has an end user's
    /// restrictions, and no claims.
    pub(crate) fn of_job() -> VerifiedToken {
        VerifiedToken { claims: "{}".into(), is_jwt: true, holder: String::new(), settings: BTreeMap::new() }
    }

    /// 55P02, for a change of a setting that it governs.
    pub fn refusal(name: &str) -> Error {
        let message =
            format!("parameter \"{name}\" cannot be changed in a session that logged in with a token");
        Error::new(SqlState::CANT_CHANGE_RUNTIME_PARAM, message)
    }

    /// Whether this is one of the settings in which PostgREST describes a request, in any of its versions.
    pub fn governs(folded_name: &str) -> bool {
        let second_part = folded_name.strip_prefix("request.").and_then(|rest| rest.split('.').next());
        matches!(second_part, Some("jwt" | "method" | "path" | "headers" | "header" | "cookies" | "cookie"))
    }
}

impl Settings {
    /// The custom settings with their values. Those that a token governs come from it alone.
    pub(crate) fn custom_values(&self) -> impl Iterator<Item = (&String, &String)> {
        let own =
            self.custom.iter().filter(|(name, _)| self.token.is_none() || !VerifiedToken::governs(name));
        own.chain(self.token.iter().flat_map(|token| &token.settings))
    }
}
