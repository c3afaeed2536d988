//! The regular expressions with which consumers subscribe to topics.
//!
//! Clients write the syntax of RE2, and an expression must match the whole name. The crate `regex`
//! has nearly the same syntax, so expressions are translated. Names of topics are ASCII, which keeps
//! classes small.

use std::iter::Peekable;
use std::str::Chars;

use regex::{Regex, RegexBuilder};

/// A compiled subscription. Matching takes time linear in the length of the name.
#[derive(Debug)]
pub struct TopicPattern(Regex);

/// The reason why a text is not a regular expression.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the subscription is not a regular expression in the syntax of RE2: {0}; use for example `orders-.*`, which has to match the whole name"
)]
pub struct InvalidPattern(String);

/// The memory that a compiled expression may use.
const COMPILED_BYTES_MAX: usize = 4 << 20;
/// The highest count of a repetition, as in RE2.
const REPEATS_MAX: u32 = 1_000;

impl TopicPattern {
    /// Compiles an expression. This may take milliseconds.
    pub fn new(expression: &str) -> Result<Self, InvalidPattern> {
        let translated = Translator::run(expression).map_err(|why| InvalidPattern(why.into()))?;
        let mut builder = RegexBuilder::new(&format!(r"\A(?:{translated})\z"));
        let built = builder.octal(true).size_limit(COMPILED_BYTES_MAX).build();
        built.map(Self).map_err(|error| {
            // The other lines show the translated expression, which the user has never seen.
            let text = error.to_string();
            let reason = text.lines().last().unwrap_or_default();
            InvalidPattern(reason.trim_start_matches("error: ").to_owned())
        })
    }

    /// Whether the expression matches the whole name.
    pub fn matches(&self, topic: &str) -> bool {
        self.0.is_match(topic)
    }
}

type Translation<T = ()> = Result<T, &'static str>;

/// Rewrites an expression of RE2 for the crate `regex`, and refuses what only the crate accepts.
struct Translator<'a> {
    rest: Peekable<Chars<'a>>,
    output: String,
}

impl Translator<'_> {
    fn run(expression: &str) -> Translation<String> {
        let mut translator = Translator {
            rest: expression.chars().peekable(),
            output: String::new(),
        };
        let mut depth = 0_usize;
        let mut was_repetition = false;
        // In RE2, a repetition after `(?i)` applies to what comes before the flags.
        let mut flags = String::new();
        while let Some(next) = translator.rest.next() {
            let is_repetition = translator.repetition(next)?;
            let start = translator.output.len();
            match next {
                _ if is_repetition && was_repetition => return Err("a repetition is repeated"),
                _ if is_repetition => {}
                '\\' if translator.skip("Q") => translator.quotation(),
                '\\' => translator.escape()?,
                '[' => translator.class()?,
                '(' => {
                    depth += 1;
                    translator.group()?;
                }
                ')' => {
                    depth = depth.checked_sub(1).ok_or("unopened group")?;
                    translator.output.push(next);
                }
                '.' | '|' | '^' | '$' => translator.output.push(next),
                _ => translator.literal(next),
            }
            let written = &translator.output[start..];
            if written.starts_with("(?") && !written.ends_with(':') {
                flags.extend(translator.output.drain(start..).chain([')']));
                translator.skip(")");
                depth -= 1;
            } else if !is_repetition && !flags.is_empty() {
                translator
                    .output
                    .insert_str(start, &std::mem::take(&mut flags));
            }
            was_repetition = is_repetition;
        }
        translator.output.push_str(&flags);
        Ok(translator.output)
    }

    /// Copies a repetition that begins with `first`. Returns whether there is one.
    fn repetition(&mut self, first: char) -> Translation<bool> {
        let counts = match first {
            '*' | '+' | '?' => String::new(),
            '{' => match Self::counts_in(self.rest.clone()) {
                Some((_, highest)) if highest > REPEATS_MAX => {
                    return Err("a repetition count is above 1000");
                }
                Some((text, _)) => text,
                // RE2J takes such a brace for a repetition, although it matches itself.
                None if self.is_repeated() => return Err("a brace is repeated: escape it"),
                None => return Ok(false),
            },
            _ => return Ok(false),
        };
        self.skip(&counts);
        // Whether a repetition is greedy does not matter for a match of the whole name.
        self.skip("?");
        match first {
            // After another repetition, `?` would only make that one lazy.
            '?' => self.output.push_str("{0,1}"),
            _ => self.output.push(first),
        }
        self.output.push_str(&counts);
        Ok(true)
    }

    /// Whether a repetition follows.
    fn is_repeated(&self) -> bool {
        let mut rest = self.rest.clone();
        match rest.next() {
            Some('{') => Self::counts_in(rest).is_some(),
            next => matches!(next, Some('*' | '+' | '?')),
        }
    }

    /// The rest of `{2}`, `{2,}` or `{2,5}`, and its highest number. Any other brace is a literal.
    fn counts_in(rest: impl Iterator<Item = char> + Clone) -> Option<(String, u32)> {
        let is_inside = |c: &char| c.is_ascii_digit() || *c == ',';
        let inside: String = rest.clone().take_while(is_inside).collect();
        rest.clone().nth(inside.len()).filter(|c| *c == '}')?;
        let (least, most) = inside.split_once(',').unwrap_or((&inside, ""));
        let most = if most.is_empty() { least } else { most };
        let is_number = |text: &str| {
            !text.is_empty() && !text.contains(',') && (text == "0" || !text.starts_with('0'))
        };
        let highest = most.parse().unwrap_or(u32::MAX);
        (is_number(least) && is_number(most)).then(|| (format!("{inside}}}"), highest))
    }

    fn group(&mut self) -> Translation {
        self.output.push('(');
        if self.skip("?P<") || self.skip("?<") {
            let is_name = |c: &char| c.is_ascii_alphanumeric() || *c == '_';
            let length = std::iter::from_fn(|| self.rest.next_if(is_name)).count();
            let is_named = length > 0 && self.skip(">");
            return is_named
                .then_some(())
                .ok_or("invalid name of a group, or a look-behind");
        }
        if self.skip("?") {
            self.output.push('?');
            while let Some(flag) = self.rest.next_if(|c| "imsU-".contains(*c)) {
                self.output.push(flag);
            }
            match self.rest.peek() {
                Some(')') => {}
                Some(':') => self.output.extend(self.rest.next()),
                _ => return Err("unknown flag, or a look-ahead"),
            }
        }
        Ok(())
    }

    /// Copies the text of `\Q…\E`.
    fn quotation(&mut self) {
        while !self.skip(r"\E")
            && let Some(next) = self.rest.next()
        {
            self.literal(next);
        }
    }

    /// Copies a class. Unlike the crate, RE2 has neither nested classes nor set operations.
    fn class(&mut self) -> Translation {
        self.output.push('[');
        self.output.extend(self.rest.next_if_eq(&'^'));
        loop {
            let is_character = self.class_element()?;
            let mut ahead = self.rest.clone();
            if is_character && ahead.next() == Some('-') && ahead.next() != Some(']') {
                self.output.extend(self.rest.next());
                if !self.class_element()? {
                    return Err("a range ends with a class");
                }
            }
            if self.skip("]") {
                self.output.push(']');
                return Ok(());
            }
        }
    }

    /// Copies one element of a class. Returns whether it is a single character.
    fn class_element(&mut self) -> Translation<bool> {
        let start = self.output.len();
        match self.rest.next().ok_or("unclosed character class")? {
            '\\' => self.escape()?,
            '[' => match self.named_class() {
                Some(class) => self.output.push_str(&class),
                None => self.literal('['),
            },
            other => self.literal(other),
        }
        Ok(!self.output[start..].starts_with('['))
    }

    /// Reads the rest of a class such as `[:alpha:]`, and returns all of it.
    fn named_class(&mut self) -> Option<String> {
        const NAMES: &str =
            "alnum alpha ascii blank cntrl digit graph lower print punct space upper word xdigit";
        let names = NAMES.split(' ');
        let mut rests = names.flat_map(|name| [format!(":{name}:]"), format!(":^{name}:]")]);
        let rest = rests.find(|rest| self.skip(rest))?;
        Some(format!("[{rest}"))
    }

    /// Copies what follows a backslash.
    fn escape(&mut self) -> Translation {
        let next = self
            .rest
            .next()
            .ok_or("the last character is a backslash")?;
        let class = match next.to_ascii_lowercase() {
            'd' => "0-9",
            'w' => "0-9A-Za-z_",
            's' => r"\t\n\f\r ",
            'p' => self.unicode_class()?,
            _ => return self.escaped_character(next),
        };
        let negation = if next.is_ascii_uppercase() { "^" } else { "" };
        self.output.push_str(&format!("[{negation}{class}]"));
        Ok(())
    }

    fn escaped_character(&mut self, next: char) -> Translation {
        let is_octal = |c: &char| c.is_digit(8);
        let mut code = format!(r"\{next}");
        match next {
            'A' | 'z' | 'b' | 'B' | 'a' | 'f' | 'n' | 'r' | 't' | 'v' => {}
            'x' if self.rest.peek() == Some(&'{') => {
                code.extend(self.rest.by_ref().take_while(|c| *c != '}').chain(['}']));
            }
            'x' => code.extend(self.rest.by_ref().take(2)),
            '0'..='7' if next == '0' || self.rest.peek().is_some_and(is_octal) => {
                code.extend(std::iter::from_fn(|| self.rest.next_if(is_octal)).take(2));
            }
            _ if next.is_ascii_alphanumeric() => return Err("unknown escape, or a backreference"),
            _ => {
                self.literal(next);
                return Ok(());
            }
        }
        self.output.push_str(&code);
        Ok(())
    }

    /// The characters of topic names that are in a class such as `\p{L}`.
    fn unicode_class(&mut self) -> Translation<&'static str> {
        let name: String = match self.skip("{") {
            true => self.rest.by_ref().take_while(|c| *c != '}').collect(),
            false => self.rest.next().into_iter().collect(),
        };
        match name.as_str() {
            "L" | "Latin" => Ok("A-Za-z"),
            "Lu" => Ok("A-Z"),
            "Ll" => Ok("a-z"),
            "N" | "Nd" => Ok("0-9"),
            "P" => Ok(r"._\-"),
            _ => Err("of the Unicode classes, only L, Lu, Ll, N, Nd, P and Latin are supported"),
        }
    }

    /// Writes a character as its code, which has no special meaning anywhere.
    fn literal(&mut self, character: char) {
        let code = u32::from(character);
        self.output.push_str(&format!(r"\x{{{code:x}}}"));
    }

    /// Skips `text` if the rest begins with it.
    fn skip(&mut self, text: &str) -> bool {
        let mut ahead = self.rest.clone();
        let is_next = text.chars().all(|c| ahead.next() == Some(c));
        if is_next {
            self.rest = ahead;
        }
        is_next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_have_the_meaning_of_re2_and_match_the_whole_name() {
        for (expression, matching, other) in [
            ("orders", "orders", "orders-1"),
            ("a|b.*", "b.c", "ab"),
            (r"(?i)^ORDERS-\d{1,2}$", "orders-12", "orders-123"),
            (r"\Qa.b\E.+", "a.bc", "axbc"),
            ("a(?i)+b", "aaB", "AB"),
            ("a+(?i)?b", "B", "AB"),
            (r"[a&&b]+", "ab", "c"),
            (r"[+--]", "-", "."),
            (r"[[a]b", "ab", "b"),
            (r"[]a]", "a", "b"),
            (r"[\w-.]+", "a-_.", ""),
            (r"[^[:upper:]\d]", "a", "A"),
            (r"a{,2}|b", "b", "aa"),
            (r"\141\x62\x{63}", "abc", "141"),
            (r"(?P<first>\pL+?)\.\P{L}", "ab.1", "ab.c"),
            (r"\w{1000}|a", "a", "b"),
        ] {
            let pattern = TopicPattern::new(expression).expect(expression);
            assert!(pattern.matches(matching), "{expression}");
            assert!(!pattern.matches(other), "{expression}");
        }
    }

    #[test]
    fn an_invalid_expression_is_refused_with_its_reason() {
        for (expression, reason) in [
            ("*.orders", "repetition operator missing expression"),
            ("a)(b", "unopened group"),
            ("(a", "unclosed group"),
            ("[a", "unclosed character class"),
            ("[z-a]", "invalid character class range"),
            ("a*+", "a repetition is repeated"),
            ("a{1001}", "above 1000"),
            ("(?!internal).*", "look-ahead"),
            ("(?x)a", "unknown flag"),
            (r"(a)\1", "backreference"),
            ("a\\", "backslash"),
            ("((.{1000}){1000}){1000}", "size limit"),
        ] {
            let error = TopicPattern::new(expression).expect_err(expression);
            assert!(error.to_string().contains(reason), "{expression}: {error}");
        }
    }
}
