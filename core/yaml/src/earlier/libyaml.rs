//! The events of libyaml, in the YAML project's translation to Rust, which keeps the API of the C library.
//!
//! libyaml-safer needs no `unsafe` here, but its version 0.3 panics on a block scalar without a final line break.

#![allow(unsafe_code)]

use std::ffi::CStr;
use std::marker::PhantomData;
use std::mem::MaybeUninit;

use libyaml_rs as sys;

use crate::compose::{Event, Start, compose, split_tag};
use crate::node::{Location, Node, Style};
use crate::{Error, Rules, Why};

/// libyaml compares each `%TAG` directive with all earlier ones, before it reports any event.
const MAX_TAG_DIRECTIVES: usize = 100;

pub(crate) fn load(text: &str, rules: &Rules) -> Result<Vec<Node>, Error> {
    let lines = text.split(['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}']);
    if lines.filter(|line| line.starts_with("%TAG")).count() > MAX_TAG_DIRECTIVES {
        return Err(Why::Syntax("too many %TAG directives".to_owned()).at(0));
    }
    let mut parser = Parser::new(text);
    compose(&mut || parser.next(text), rules)
}

struct Parser<'a> {
    /// Owned and initialized. It points to itself, so it stays at one address.
    raw: *mut sys::yaml_parser_t,
    text: PhantomData<&'a str>,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str) -> Self {
        let raw = Box::into_raw(Box::<sys::yaml_parser_t>::new_uninit()).cast();
        // SAFETY: `raw` is allocated for a parser, which the first call initializes. The text outlives it.
        unsafe {
            assert!(sys::yaml_parser_initialize(raw).ok);
            sys::yaml_parser_set_input_string(raw, text.as_ptr(), text.len() as u64);
        }
        Self {
            raw,
            text: PhantomData,
        }
    }

    fn next(&mut self, text: &str) -> Result<(Event, usize), Error> {
        loop {
            let mut parsed = MaybeUninit::<sys::yaml_event_t>::uninit();
            // SAFETY: the parser is initialized. A successful call initializes the event, which is copied before it is
            // deleted.
            let (event, line) = unsafe {
                if !sys::yaml_parser_parse(self.raw, parsed.as_mut_ptr()).ok {
                    return Err(self.error(text));
                }
                let parsed = parsed.assume_init_mut();
                let copied = (event(parsed), parsed.start_mark.line as usize + 1);
                sys::yaml_event_delete(parsed);
                copied
            };
            if let Some(event) = event {
                return Ok((event, line));
            }
        }
    }

    fn error(&self, text: &str) -> Error {
        // SAFETY: the parser is initialized, and its messages are null or static C strings.
        let (parser, context, problem) = unsafe {
            let parser = &*self.raw;
            let (context, problem) = (parser.context.cast(), parser.problem.cast());
            (parser, string(context), string(problem))
        };
        let line = match parser.error {
            sys::YAML_READER_ERROR => {
                let before = text.bytes().take(parser.problem_offset as usize);
                before.filter(|byte| *byte == b'\n').count()
            }
            // The start of the token, such as a quote that is never closed.
            sys::YAML_SCANNER_ERROR => parser.context_mark.line as usize,
            _ => parser.problem_mark.line as usize,
        };
        let parts = Vec::from_iter(context.into_iter().chain(problem));
        Why::Syntax(parts.join(", ")).at(line + 1)
    }
}

impl Drop for Parser<'_> {
    fn drop(&mut self) {
        // SAFETY: `new` has made the parser in a box of this type, and nothing uses it afterwards.
        unsafe {
            sys::yaml_parser_delete(self.raw);
            drop(Box::<MaybeUninit<sys::yaml_parser_t>>::from_raw(
                self.raw.cast(),
            ));
        }
    }
}

/// # Safety
/// The parser has produced the event, and it is not deleted.
unsafe fn event(parsed: &sys::yaml_event_t) -> Option<Event> {
    // SAFETY: the type names the union's field. Anchors and tags are null or C strings, and a value has `length` bytes.
    unsafe {
        let (start, anchor, tag) = match parsed.type_ {
            sys::YAML_SCALAR_EVENT => {
                let scalar = parsed.data.scalar;
                let bytes = std::slice::from_raw_parts(scalar.value, scalar.length as usize);
                let style = match scalar.style {
                    sys::YAML_SINGLE_QUOTED_SCALAR_STYLE => Style::SingleQuoted,
                    sys::YAML_DOUBLE_QUOTED_SCALAR_STYLE => Style::DoubleQuoted,
                    sys::YAML_LITERAL_SCALAR_STYLE | sys::YAML_FOLDED_SCALAR_STYLE => Style::Block,
                    _ => Style::Plain,
                };
                let range = parsed.start_mark.index as usize..parsed.end_mark.index as usize;
                let text = String::from_utf8_lossy(bytes).into_owned();
                let start = Start::Scalar(text, style, Location::Bytes(range));
                (start, scalar.anchor, scalar.tag)
            }
            sys::YAML_SEQUENCE_START_EVENT => {
                let sequence = parsed.data.sequence_start;
                (Start::Sequence, sequence.anchor, sequence.tag)
            }
            sys::YAML_MAPPING_START_EVENT => {
                let mapping = parsed.data.mapping_start;
                (Start::Mapping, mapping.anchor, mapping.tag)
            }
            sys::YAML_ALIAS_EVENT => return string(parsed.data.alias.anchor).map(Event::Alias),
            sys::YAML_STREAM_START_EVENT
            | sys::YAML_DOCUMENT_START_EVENT
            | sys::YAML_DOCUMENT_END_EVENT => return None,
            _ => return Some(Event::End),
        };
        Some(Event::Node(
            start,
            string(anchor),
            string(tag).map(split_tag),
        ))
    }
}

/// # Safety
/// The pointer is null, or that of a C string.
unsafe fn string(pointer: *const u8) -> Option<String> {
    // SAFETY: by the function's contract.
    let text = (!pointer.is_null()).then(|| unsafe { CStr::from_ptr(pointer.cast()) });
    text.map(|text| text.to_string_lossy().into_owned())
}
