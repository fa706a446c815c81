//! The grammar of replication commands.

use orrery_base::{Error, Result, SqlState};
use orrery_engine::{NewSlot, SlotSnapshot, StreamRequest};
use orrery_types::catalog::quoted_end;
use orrery_types::text::parse_bool;

const OPTION_COUNT_MAX: usize = 64;

pub(in crate::backend) enum Command {
    IdentifySystem,
    CreateSlot(NewSlot, SlotSnapshot),
    DropSlot { name: String, waits: bool },
    Start(StreamRequest),
}

impl Command {
    /// `None`: the text is SQL. Errors: 42601; 0A000 for physical replication.
    pub(in crate::backend) fn parse(text: &str) -> Result<Option<Command>> {
        let mut input = Input(text);
        let command = match input.take().to_ascii_uppercase().as_str() {
            "IDENTIFY_SYSTEM" => Command::IdentifySystem,
            "CREATE_REPLICATION_SLOT" => input.create_slot()?,
            "DROP_REPLICATION_SLOT" => {
                Command::DropSlot { name: input.value()?, waits: input.accept("wait") }
            }
            "START_REPLICATION" => input.start()?,
            word @ ("BASE_BACKUP"
            | "TIMELINE_HISTORY"
            | "READ_REPLICATION_SLOT"
            | "ALTER_REPLICATION_SLOT"
            | "UPLOAD_MANIFEST") => return Err(Error::unsupported(word)),
            _ => return Ok(None),
        };
        input.accept(";");
        input.expect("").map(|()| Some(command))
    }
}

/// The unread text.
struct Input<'a>(&'a str);

impl<'a> Input<'a> {
    fn create_slot(&mut self) -> Result<Command> {
        let (name, is_temporary) = (self.value()?, self.accept("temporary"));
        if self.accept("physical") {
            return Err(crate::physical_replication());
        }
        self.expect("logical")?;
        let (mut slot, mut snapshot) = (
            NewSlot { name, plugin: self.value()?, is_temporary, is_two_phase: false },
            SlotSnapshot::Export,
        );
        let mut options = self.options()?;
        // Before PostgreSQL 15 the options were keywords.
        while !matches!(self.peek(), "" | ";") && options.len() < OPTION_COUNT_MAX {
            options.push((self.value()?, "true".to_owned()));
        }
        for (name, value) in options {
            match (name.as_str(), value.as_str()) {
                ("snapshot", "export") | ("export_snapshot", _) => snapshot = SlotSnapshot::Export,
                ("snapshot", "use") | ("use_snapshot", _) => snapshot = SlotSnapshot::Use,
                ("snapshot", "nothing") | ("noexport_snapshot", _) => snapshot = SlotSnapshot::Nothing,
                ("two_phase", _) => {
                    slot.is_two_phase = parse_bool(&value).ok_or_else(|| unexpected(&value))?
                }
                // Every slot survives a failover.
                ("failover", _) => {}
                _ => return Err(unexpected(&name)),
            }
        }
        Ok(Command::CreateSlot(slot, snapshot))
    }

    fn start(&mut self) -> Result<Command> {
        let slot = self.accept("slot").then(|| self.value()).transpose()?;
        let slot = slot.filter(|_| self.accept("logical")).ok_or_else(crate::physical_replication)?;
        let from = self.take();
        Ok(Command::Start(StreamRequest {
            slot,
            from: from.parse().map_err(|_| unexpected(from))?,
            options: self.options()?,
        }))
    }

    /// `(name [value], …)`, or nothing.
    fn options(&mut self) -> Result<Vec<(String, String)>> {
        let mut options = Vec::new();
        if !self.accept("(") {
            return Ok(options);
        }
        while options.is_empty() || options.len() < OPTION_COUNT_MAX && self.accept(",") {
            options.push((
                self.value()?,
                if matches!(self.peek(), "," | ")") { "true".to_owned() } else { self.value()? },
            ));
        }
        self.expect(")").map(|()| options)
    }

    /// A name or a string.
    fn value(&mut self) -> Result<String> {
        let token = self.take();
        match token.get(..1) {
            Some(quote @ ("'" | "\"")) => token[1..]
                .strip_suffix(quote)
                .map(|it| it.replace(&quote.repeat(2), quote))
                .ok_or_else(|| unexpected(token)),
            _ if token.starts_with(is_in_word) => Ok(token.to_ascii_lowercase()),
            _ => Err(unexpected(token)),
        }
    }

    fn expect(&mut self, token: &str) -> Result<()> {
        if self.accept(token) { Ok(()) } else { Err(unexpected(self.peek())) }
    }

    fn accept(&mut self, token: &str) -> bool {
        let is_next = self.peek().eq_ignore_ascii_case(token);
        if is_next {
            self.take();
        }
        is_next
    }

    fn peek(&self) -> &'a str {
        Input(self.0).take()
    }

    /// Empty at the end.
    fn take(&mut self) -> &'a str {
        let text = self.0.trim_ascii_start();
        let end = match text.starts_with(['\'', '"']) {
            true => quoted_end(text.as_bytes(), 0),
            false => text.find(|it| !is_in_word(it)).map_or(text.len(), |it| it.max(1)),
        };
        self.0 = &text[end..];
        &text[..end]
    }
}

fn is_in_word(it: char) -> bool {
    !it.is_ascii() || it.is_ascii_alphanumeric() || matches!(it, '_' | '$' | '/')
}

fn unexpected(token: &str) -> Error {
    let place = if token.is_empty() { "end of input".to_owned() } else { format!("or near \"{token}\"") };
    Error::new(SqlState::SYNTAX_ERROR, format!("syntax error at {place}"))
}
