//! A test's outcome as JUnit XML, which CI systems show.

use std::time::Duration;

use super::Outcome;

pub(super) fn report(name: &str, duration: Duration, outcome: &Outcome) -> String {
    let (element, text) = match outcome {
        Outcome::Passed(text) => ("system-out", text),
        Outcome::Failed(text) => ("failure", text),
        Outcome::Broken(text) => ("error", text),
    };
    let message = match outcome {
        Outcome::Passed(_) => String::new(),
        _ => format!(r#" message="{}""#, escaped(text.lines().next().unwrap_or_default())),
    };
    let failures = u8::from(matches!(outcome, Outcome::Failed(_)));
    let errors = u8::from(matches!(outcome, Outcome::Broken(_)));
    let (name, text, seconds) = (escaped(name), escaped(text), duration.as_secs_f64());
    format!(
        r#"<?xml version="1.0" encoding="UTF-8"?>
<testsuites>
  <testsuite name="orrery simulate" tests="1" failures="{failures}" errors="{errors}" skipped="0" time="{seconds:.3}">
    <testcase classname="orrery.simulate" name="{name}" time="{seconds:.3}">
      <{element}{message}>{text}</{element}>
    </testcase>
  </testsuite>
</testsuites>
"#
    )
}

fn escaped(text: &str) -> String {
    let mut xml = String::new();
    for letter in text.chars() {
        match letter {
            '&' => xml.push_str("&amp;"),
            '<' => xml.push_str("&lt;"),
            '>' => xml.push_str("&gt;"),
            '"' => xml.push_str("&quot;"),
            '\n' | '\t' => xml.push(letter),
            // XML 1.0 cannot hold these, not even escaped.
            '\0'..' ' | '\u{fffe}' | '\u{ffff}' => xml.push(char::REPLACEMENT_CHARACTER),
            _ => xml.push(letter),
        }
    }
    xml
}
