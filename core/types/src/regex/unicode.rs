//! The classes and the case of characters beyond ASCII, which count under a locale other than `C`.

/// A class that has such characters.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Class {
    Letter,
    Lower,
    Upper,
    Space,
    Punctuation,
    Graphic,
    Printable,
}

impl Class {
    /// That of `[:name:]`.
    pub fn named(name: &str) -> Option<Class> {
        Some(match name {
            "alnum" | "alpha" | "word" => Class::Letter,
            "lower" => Class::Lower,
            "upper" => Class::Upper,
            "space" => Class::Space,
            "punct" => Class::Punctuation,
            "graph" => Class::Graphic,
            "print" => Class::Printable,
            _ => return None,
        })
    }

    /// That of `\w` and the like, or of its negation.
    pub fn of_escape(letter: char) -> Option<Class> {
        match letter {
            'w' | 'W' => Some(Class::Letter),
            's' | 'S' => Some(Class::Space),
            _ => None,
        }
    }

    pub fn contains(self, c: char) -> bool {
        // As in libc, a space that does not break a line is none.
        let is_space = || c.is_whitespace() && !matches!(c, '\u{85}' | '\u{a0}' | '\u{2007}' | '\u{202f}');
        match self {
            Class::Letter => c.is_alphabetic(),
            Class::Lower => c.is_lowercase(),
            Class::Upper => c.is_uppercase(),
            Class::Space => is_space(),
            Class::Punctuation => Class::Graphic.contains(c) && !c.is_alphabetic(),
            Class::Graphic => !c.is_control() && !is_space(),
            Class::Printable => !c.is_control(),
        }
    }
}
