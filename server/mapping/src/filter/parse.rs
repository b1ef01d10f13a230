//! The grammar of a filter. `not` binds tighter than `and`, and `and` tighter than `or`.

use regex_automata::meta::Regex;

use super::{Expression, Match, Test};

const MAX_BYTES: usize = 4 << 10;
/// Maximum nesting depth of parentheses and `not`.
const MAX_DEPTH: usize = 32;
const MAX_SELECTOR_PARTS: usize = 16;
const MAX_PATTERNS: usize = 8;
/// Maximum size of a compiled pattern, and of the cache of its searches.
const MAX_PATTERN_BYTES: usize = 64 << 10;

type Parsed<T> = Result<T, String>;

struct Parser<'a> {
    /// Never starts with white space.
    rest: &'a str,
    patterns: usize,
}

pub(super) fn expression(text: &str) -> Parsed<Expression> {
    if text.len() > MAX_BYTES {
        return Err(format!("the filter has over {MAX_BYTES} bytes; shorten it"));
    }
    let mut parser = Parser {
        rest: text.trim(),
        patterns: 0,
    };
    if parser.rest.is_empty() {
        return Ok(Expression::All(Vec::new()));
    }
    let expression = parser.alternatives(0)?;
    if parser.rest.is_empty() {
        Ok(expression)
    } else {
        parser.expected("'and', 'or', or quotes around the value")
    }
}

fn is_in_word(one: char) -> bool {
    one.is_ascii_alphanumeric() || one == '_'
}

impl<'a> Parser<'a> {
    fn expected<T>(&self, what: &str) -> Parsed<T> {
        Err(match self.rest {
            "" => format!("expected {what} at the end of the filter"),
            rest => format!(
                "expected {what} before {:?}",
                String::from_iter(rest.chars().take(20))
            ),
        })
    }

    fn advance(&mut self, bytes: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(bytes);
        self.rest = rest.trim_start();
        taken
    }

    fn take_while(&mut self, is_taken: impl Fn(char) -> bool) -> &'a str {
        self.advance(
            self.rest
                .find(|one| !is_taken(one))
                .unwrap_or(self.rest.len()),
        )
    }

    /// Consumes a symbol or a whole word if it is next.
    fn take(&mut self, token: &str) -> bool {
        let rest = self.rest.strip_prefix(token);
        let is_next = rest
            .is_some_and(|rest| !(token.starts_with(is_in_word) && rest.starts_with(is_in_word)));
        if is_next {
            self.advance(token.len());
        }
        is_next
    }

    fn require(&mut self, token: &str) -> Parsed<()> {
        if self.take(token) {
            Ok(())
        } else {
            self.expected(&format!("'{token}'"))
        }
    }

    fn separated(
        &mut self,
        word: &str,
        one: impl Fn(&mut Self) -> Parsed<Expression>,
    ) -> Parsed<Vec<Expression>> {
        let mut all = vec![one(self)?];
        while self.take(word) {
            all.push(one(self)?);
        }
        Ok(all)
    }

    fn alternatives(&mut self, depth: usize) -> Parsed<Expression> {
        let conjunction = |parser: &mut Self| {
            parser
                .separated("and", |parser| parser.operand(depth))
                .map(Expression::All)
        };
        self.separated("or", conjunction).map(Expression::Any)
    }

    fn operand(&mut self, depth: usize) -> Parsed<Expression> {
        if depth > MAX_DEPTH {
            Err(format!(
                "the filter is nested over {MAX_DEPTH} deep; remove some parentheses"
            ))
        } else if self.take("not") {
            Ok(Expression::Not(Box::new(self.operand(depth + 1)?)))
        } else if self.take("(") {
            let inner = self.alternatives(depth + 1)?;
            self.require(")").map(|()| inner)
        } else {
            self.comparison().map(Expression::Match)
        }
    }

    fn comparison(&mut self) -> Parsed<Match> {
        let start = self.rest;
        let (value, is_negated) = (self.value()?, self.take("not"));
        if self.take("in") {
            return Ok(Match {
                selector: self.selector()?,
                test: Test::Contains(value),
                is_negated,
            });
        }
        self.rest = start;
        let selector = self.selector()?;
        let (is_negated, test) = if self.take("==") {
            (false, Test::Equals(self.value()?))
        } else if self.take("!=") {
            (true, Test::Equals(self.value()?))
        } else if self.take("is") {
            (
                self.take("not"),
                self.require("empty").map(|()| Test::IsEmpty)?,
            )
        } else {
            (self.take("not"), self.search()?)
        };
        Ok(Match {
            selector,
            test,
            is_negated,
        })
    }

    fn search(&mut self) -> Parsed<Test> {
        if self.take("contains") {
            return self.value().map(Test::Contains);
        }
        if !self.take("matches") {
            return self.expected("==, !=, 'in', 'contains', 'matches' or 'is empty'");
        }
        self.patterns += 1;
        if self.patterns > MAX_PATTERNS {
            return Err(format!(
                "the filter has over {MAX_PATTERNS} patterns; join some with |"
            ));
        }
        let pattern = self.value()?;
        let limits = Regex::config()
            .nfa_size_limit(Some(MAX_PATTERN_BYTES))
            .hybrid_cache_capacity(MAX_PATTERN_BYTES)
            .onepass(false);
        let compiled = Regex::builder()
            .configure(limits)
            .build(&with_ascii_classes(&pattern));
        compiled
            .map(Test::Matches)
            .map_err(|_| format!("the regular expression {pattern:?} is invalid or too large"))
    }

    fn selector(&mut self) -> Parsed<Vec<String>> {
        let mut parts = vec![self.identifier()?];
        while parts.len() <= MAX_SELECTOR_PARTS {
            if self.take(".") {
                parts.push(self.identifier()?);
            } else if self.take("[") {
                parts.push(self.quoted()?);
                self.require("]")?;
            } else {
                return Ok(parts);
            }
        }
        Err(format!("a selector has over {MAX_SELECTOR_PARTS} parts"))
    }

    fn identifier(&mut self) -> Parsed<String> {
        if !self.rest.starts_with(|one: char| one.is_ascii_alphabetic()) {
            return self.expected("a name");
        }
        Ok(self.take_while(is_in_word).to_owned())
    }

    fn value(&mut self) -> Parsed<String> {
        match self.rest.chars().next() {
            Some('"' | '`') => self.quoted(),
            Some('-' | '0'..='9') => Ok(self
                .take_while(|one| matches!(one, '-' | '.' | '0'..='9'))
                .to_owned()),
            _ => self.selector().map(|parts| parts.join(".")),
        }
    }

    /// Backticks enclose raw text. Double quotes allow escapes, but as in Consul no escaped quote.
    fn quoted(&mut self) -> Parsed<String> {
        let quote = self.rest.chars().next().filter(|one| "\"`".contains(*one));
        let Some(length) = quote.and_then(|quote| self.rest[1..].find(quote)) else {
            return self.expected("a text between double quotes or backticks");
        };
        let text = self.advance(length + 2);
        if quote == Some('`') {
            return Ok(text[1..=length].to_owned());
        }
        serde_json::from_str(text)
            .map_err(|_| format!("{text} has an invalid escape; put the text between backticks"))
    }
}

/// In Go, `\d`, `\s` and `\w` mean ASCII. Their Unicode forms would also exceed the size limit.
fn with_ascii_classes(pattern: &str) -> String {
    let (mut result, mut rest) = (String::new(), pattern.chars());
    while let Some(one) = rest.next() {
        let escaped = (one == '\\').then(|| rest.next()).flatten();
        let class = match escaped {
            Some('d') => "digit",
            Some('D') => "^digit",
            Some('s') => "space",
            Some('S') => "^space",
            Some('w') => "word",
            Some('W') => "^word",
            _ => {
                result.push(one);
                result.extend(escaped);
                continue;
            }
        };
        result.extend(["[[:", class, ":]]"]);
    }
    result
}
