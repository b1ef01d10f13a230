//! TOML.

use toml::Spanned;
use toml::de::{DeTable, DeValue};
use toml_parser::lexer::TokenKind;

use super::{Source, check_depth, json_real, too_many_nodes};
use crate::tree::{Kind, Node, Problem};

pub(super) fn parse(source: &Source<'_>) -> Result<Node, Problem> {
    if source.given.is_limited {
        check_tokens(source)?;
    }
    let table = DeTable::parse(source.text).map_err(|error| {
        let place = error
            .span()
            .map_or(source.line(0), |span| source.at(span.start));
        place.problem("", error.message())
    })?;
    let root = Spanned::new(table.span(), DeValue::Table(table.into_inner()));
    node(source, &root, 0)
}

/// The parser keeps all tokens, and builds its whole tree first. That may take about so many bytes.
const MAX_PARSER_BYTES: usize = 72 << 20;

fn check_tokens(source: &Source<'_>) -> Result<(), Problem> {
    let mut bytes = 0;
    for token in toml_parser::Source::new(source.text).lex() {
        bytes += match token.kind() {
            TokenKind::Dot | TokenKind::LeftCurlyBracket | TokenKind::LeftSquareBracket => 1_280,
            TokenKind::Comma | TokenKind::Equals => 256,
            _ => 64,
        };
        if bytes > MAX_PARSER_BYTES {
            return Err(too_many_nodes(source.at(token.span().start())));
        }
    }
    Ok(())
}

fn node(source: &Source<'_>, value: &Spanned<DeValue<'_>>, depth: usize) -> Result<Node, Problem> {
    let place = source.at(value.span().start);
    check_depth(place, depth)?;
    source.count_node(place)?;
    let mut kind = match value.get_ref() {
        DeValue::String(text) => Kind::string(&**text),
        DeValue::Integer(integer) => {
            let number = i64::from_str_radix(integer.as_str(), integer.radix());
            let number =
                number.map_err(|_| place.problem("", "the integer has more than 64 bits"))?;
            Kind::bare(number.to_string(), Some(number.to_string()))
        }
        DeValue::Float(real) => Kind::bare(real.as_str(), json_real(real.as_str())),
        DeValue::Boolean(flag) => Kind::bare(flag.to_string(), Some(flag.to_string())),
        DeValue::Datetime(time) => Kind::bare(time.to_string(), None),
        DeValue::Array(items) => {
            let items = items.iter().map(|item| node(source, item, depth + 1));
            Kind::List(items.collect::<Result<_, _>>()?)
        }
        DeValue::Table(table) => {
            let mut fields = Vec::from_iter(table);
            fields.sort_by_key(|(key, _)| key.span().start);
            let fields = fields.into_iter().map(|(key, value)| {
                Ok((key.get_ref().to_string(), node(source, value, depth + 1)?))
            });
            Kind::Map(fields.collect::<Result<_, Problem>>()?)
        }
    };
    source.locate(&mut kind, |_| Some(value.span()));
    Ok(Node::new(place, kind))
}
