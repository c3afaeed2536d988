//! Parses a filter by recursive descent. Each error says what was expected.

use std::ops::Range;

use regex::bytes::Regex;

use super::number::Number;
use super::regexes::Regexes;
use super::token::{Kind, Token, Tokens};
use super::{BYTES_MAX, Comparison, Condition, DEPTH_MAX, Field, FilterError, Literal, Step, Test};

type ParseResult<T> = Result<T, FilterError>;

pub(super) fn parse(filter: &str) -> ParseResult<Condition> {
    let tokens = Tokens::new(filter);
    if filter.len() > BYTES_MAX {
        let excess = filter.floor_char_boundary(BYTES_MAX)..filter.len();
        return Err(tokens.error(
            excess,
            format!("expected a filter of at most {BYTES_MAX} bytes"),
        ));
    }
    let mut parser = Parser {
        tokens,
        regexes: Regexes::default(),
    };
    let condition = parser.any(0)?;
    parser.close(&Kind::End, "&&, || or the end of the filter")?;
    Ok(condition)
}

struct Parser<'a> {
    tokens: Tokens<'a>,
    regexes: Regexes,
}

impl Parser<'_> {
    fn any(&mut self, depth: usize) -> ParseResult<Condition> {
        self.joined("||", Condition::Any, |parser| {
            parser.joined("&&", Condition::All, |parser| parser.condition(depth))
        })
    }

    /// Parses one part, or several with `symbol` between them.
    fn joined(
        &mut self,
        symbol: &str,
        join: fn(Vec<Condition>) -> Condition,
        part: impl Fn(&mut Self) -> ParseResult<Condition>,
    ) -> ParseResult<Condition> {
        let mut parts = vec![part(self)?];
        while self.tokens.skip(symbol).is_some() {
            parts.push(part(self)?);
        }
        Ok(match parts.len() {
            1 => parts.remove(0),
            _ => join(parts),
        })
    }

    fn condition(&mut self, depth: usize) -> ParseResult<Condition> {
        let token = self.tokens.next()?;
        match token.kind {
            Kind::Symbol("!" | "(") if depth == DEPTH_MAX => Err(self.expected(
                token.span,
                &format!("at most {DEPTH_MAX} levels of ( and !"),
            )),
            Kind::Symbol("!") => Ok(Condition::Not(Box::new(self.condition(depth + 1)?))),
            Kind::Symbol("(") => {
                let condition = self.any(depth + 1)?;
                self.close(&Kind::Symbol(")"), "&&, || or )")?;
                Ok(condition)
            }
            _ => {
                let field = self.field(token)?;
                self.test(field)
            }
        }
    }

    /// Takes the token that ends a list of conditions.
    fn close(&mut self, end: &Kind<'_>, expected: &str) -> ParseResult<()> {
        let token = self.tokens.next()?;
        match token.kind == *end {
            true => Ok(()),
            false => Err(self.unexpected(token, &["&&", "||"], expected)),
        }
    }

    fn field(&mut self, token: Token<'_>) -> ParseResult<Field> {
        const FIELDS: &str = "a field: key, value, headers, partition, offset or timestamp";
        Ok(match token.kind {
            Kind::Word("key") => Field::Key(self.path()?),
            Kind::Word("value") => Field::Value(self.path()?),
            Kind::Word("headers") => match &self.path()?[..] {
                [Step::Name(name)] => Field::Header(name.clone()),
                _ => {
                    let expected =
                        r#"the name of one header, as in headers.type or headers["a.b"]"#;
                    return Err(self.expected(token.span, expected));
                }
            },
            Kind::Word("partition") => Field::Partition,
            Kind::Word("offset") => Field::Offset,
            Kind::Word("timestamp") => Field::Timestamp,
            Kind::Word(word) if word.starts_with(char::is_alphabetic) => {
                let expected = format!("{FIELDS}; did you mean {}?", intended_field(word));
                return Err(self.unexpected(token, &["!"], &expected));
            }
            _ => return Err(self.expected(token.span, FIELDS)),
        })
    }

    fn path(&mut self) -> ParseResult<Vec<Step>> {
        let mut path = Vec::new();
        loop {
            let (span, step) = if let Some(span) = self.tokens.skip(".") {
                (span, self.name()?)
            } else if let Some(span) = self.tokens.skip("[") {
                (span, self.subscript()?)
            } else {
                return Ok(path);
            };
            if path.len() == DEPTH_MAX {
                return Err(self.expected(span, &format!("a field of at most {DEPTH_MAX} steps")));
            }
            path.push(step);
        }
    }

    fn name(&mut self) -> ParseResult<Step> {
        let token = self.tokens.next()?;
        match token.kind {
            Kind::Word(name) => Ok(Step::Name(name.to_owned())),
            _ => Err(self.expected(
                token.span,
                r#"a name after the dot, or ["a name"] without a dot"#,
            )),
        }
    }

    fn subscript(&mut self) -> ParseResult<Step> {
        let token = self.tokens.next()?;
        let step = match token.kind {
            Kind::Text(name) => Some(Step::Name(name)),
            Kind::Word(index) => index.parse().ok().map(Step::Index),
            Kind::Symbol(_) | Kind::End => None,
        };
        let step = step.ok_or_else(|| {
            self.expected(token.span, "an index from 0, or a name in double quotes")
        })?;
        let token = self.tokens.next()?;
        match token.kind {
            Kind::Symbol("]") => Ok(step),
            _ => Err(self.expected(token.span, "]")),
        }
    }

    /// Parses the operator and the literal after a field.
    fn test(&mut self, field: Field) -> ParseResult<Condition> {
        let token = self.tokens.next()?;
        let test = match token.kind {
            Kind::Symbol("==" | "!=") => self.comparison(&field, Comparison::Equal)?,
            Kind::Symbol("<") => self.comparison(&field, Comparison::Less)?,
            Kind::Symbol("<=") => self.comparison(&field, Comparison::LessOrEqual)?,
            Kind::Symbol(">") => self.comparison(&field, Comparison::Greater)?,
            Kind::Symbol(">=") => self.comparison(&field, Comparison::GreaterOrEqual)?,
            Kind::Symbol("~") => Test::Matches(self.regex()?),
            Kind::Word("contains") => Test::Contains(self.literal()?.0),
            _ => {
                let expected = "an operator: ==, !=, <, <=, >, >=, ~ or contains";
                return Err(self.unexpected(token, &["==", "!=", "~"], expected));
            }
        };
        let condition = Condition::Test(field, test);
        Ok(match token.kind {
            Kind::Symbol("!=") => Condition::Not(Box::new(condition)),
            _ => condition,
        })
    }

    fn comparison(&mut self, field: &Field, comparison: Comparison) -> ParseResult<Test> {
        let (literal, span) = self.literal()?;
        let literal = match (field, literal) {
            (Field::Timestamp, Literal::Text(time)) => match klamm_view::time::parse(&time) {
                Ok(millis) => Literal::Number(millis.to_string()),
                Err(problem) => return Err(self.tokens.error(span, problem)),
            },
            (_, Literal::Null | Literal::Boolean(_)) if comparison != Comparison::Equal => {
                return Err(self.expected(span, "a number or a string; other values have no order"));
            }
            (_, literal) => literal,
        };
        Ok(Test::Compare(comparison, literal))
    }

    fn literal(&mut self) -> ParseResult<(Literal, Range<usize>)> {
        let Token { kind, span } = self.tokens.next_literal()?;
        let literal = match kind {
            Kind::Text(text) => Literal::Text(text),
            Kind::Word("null") => Literal::Null,
            Kind::Word("true") => Literal::Boolean(true),
            Kind::Word("false") => Literal::Boolean(false),
            Kind::Word(word) if Number::parse(word.as_bytes()).is_some() => {
                Literal::Number(word.to_owned())
            }
            Kind::Word(word) => {
                let expected =
                    format!(r#"a string, a number, true, false or null; did you mean "{word}"?"#);
                return Err(self.expected(span, &expected));
            }
            Kind::Symbol(_) | Kind::End => {
                return Err(self.expected(span, "a string, a number, true, false or null"));
            }
        };
        Ok((literal, span))
    }

    fn regex(&mut self) -> ParseResult<Regex> {
        let Token { kind, span } = self.tokens.next_literal()?;
        let Kind::Text(pattern) = kind else {
            return Err(self.expected(span, "a regular expression in double quotes"));
        };
        let regex = self.regexes.compile(&pattern);
        regex.map_err(|expected| self.expected(span, &expected))
    }

    /// The error for a token that does not fit. If the token is another language's way to write one
    /// of the `possible` operators, the error names only that operator.
    fn unexpected(&self, token: Token<'_>, possible: &[&str], expected: &str) -> FilterError {
        let written = match token.kind {
            Kind::Word(written) | Kind::Symbol(written) => written,
            Kind::Text(_) | Kind::End => "",
        };
        match intended_operator(written).filter(|operator| possible.contains(operator)) {
            Some(operator) => {
                self.expected(token.span, &format!("{operator} instead of {written}"))
            }
            None => self.expected(token.span, expected),
        }
    }

    fn expected(&self, span: Range<usize>, expected: &str) -> FilterError {
        self.tokens.error(span, format!("expected {expected}"))
    }
}

fn intended_operator(written: &str) -> Option<&'static str> {
    Some(match written.to_lowercase().as_str() {
        "=" | "===" | ":" | "is" => "==",
        "<>" | "!==" => "!=",
        "=~" | "matches" => "~",
        "and" | "&" => "&&",
        "or" | "|" => "||",
        "not" => "!",
        _ => return None,
    })
}

/// The field that an unknown word probably stands for.
fn intended_field(word: &str) -> String {
    match word.to_lowercase().as_str() {
        "header" => "headers".to_owned(),
        known @ ("key" | "value" | "headers" | "partition" | "offset" | "timestamp") => {
            known.to_owned()
        }
        _ => format!("value.{word}"),
    }
}
