//! CREATE API KEY and DROP API KEY.

use super::ast::ApiKeyCommand;
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};
use orrery_types::scopes::Scopes;

impl Parser<'_> {
    /// `name [FOR role] [VALID UNTIL 'timestamp'] [RATE LIMIT count] [SCOPES interface, …]`
    pub(super) fn create_api_key(&mut self) -> Result<ApiKeyCommand> {
        let name = self.name()?.text;
        let role = if self.accept("for")? { Some(self.name()?.text) } else { None };
        let (mut valid_until, mut rate_limit) = (None, None);
        let mut scopes = Scopes::All;
        loop {
            if valid_until.is_none() && self.accept_all(&["valid", "until"])? {
                valid_until = Some(self.string()?);
            } else if rate_limit.is_none() && self.accept_all(&["rate", "limit"])? {
                let at = self.at()?;
                let too_low =
                    || Error::new(SqlState::INVALID_PARAMETER_VALUE, "RATE LIMIT must be at least 1").at(at);
                rate_limit =
                    Some(u64::try_from(self.integer()?).ok().filter(|it| *it > 0).ok_or_else(too_low)?);
            } else if scopes == Scopes::All && self.accept("scopes")? {
                let at = self.at()?;
                let mut names = vec![self.name()?.text];
                while self.accept_punct(b',')? {
                    names.push(self.name()?.text);
                }
                scopes = Scopes::parse(names).map_err(|error| error.at(at))?;
            } else {
                return Ok(ApiKeyCommand::Create { name, role, valid_until, rate_limit, scopes });
            }
        }
    }

    pub(super) fn drop_api_key(&mut self) -> Result<ApiKeyCommand> {
        let if_exists = self.accept_all(&["if", "exists"])?;
        Ok(ApiKeyCommand::Drop { name: self.name()?.text, if_exists })
    }
}
