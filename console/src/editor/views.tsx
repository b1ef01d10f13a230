// CodeMirror as React components. It runs in a shadow root, where its styles need no `unsafe-inline`.

import { defaultKeymap, history, historyKeymap, insertNewline } from '@codemirror/commands';
import { json } from '@codemirror/lang-json';
import { yaml } from '@codemirror/lang-yaml';
import { type Diagnostic, lintGutter, setDiagnostics } from '@codemirror/lint';
import { diff, unifiedMergeView } from '@codemirror/merge';
import { searchKeymap } from '@codemirror/search';
import { Annotation, EditorState, type Extension, Text } from '@codemirror/state';
import { EditorView, highlightSpecialChars, keymap, lineNumbers } from '@codemirror/view';
import { useEffect, useEffectEvent, useRef, useState } from 'react';
import { flushSync } from 'react-dom';
import type { CodeEditorProps, DiffViewProps, Problem } from '.';
import { theme } from './theme';

const LANGUAGES = { yaml, json, text: (): Extension => [] };
const DIFF_LIMITS = { scanLimit: 5000, timeout: 200 };
/** Marks a change that comes from the `value` prop, and is not reported back. */
const fromProps = Annotation.define<true>();

function mount(host: HTMLElement, doc: string, attributes: Record<string, string>, extensions: Extension): EditorView {
  const root = host.shadowRoot ?? host.attachShadow({ mode: 'open' });
  return new EditorView({
    root,
    parent: root,
    doc,
    extensions: [
      // By default, CodeMirror would turn every carriage return into a line feed.
      EditorState.lineSeparator.of('\n'),
      EditorView.contentAttributes.of({ tabindex: '0', ...attributes }),
      EditorView.lineWrapping,
      highlightSpecialChars({ addSpecialChars: /[\u00a0\u202a-\u202c\u2068]/g }),
      lineNumbers(),
      theme,
      extensions,
    ],
  });
}

/** Whether every line ends with CRLF. Such a text is edited with line feeds, and converted back. */
const isCrlf = (text: string): boolean => text.includes('\r\n') && !/(?<!\r)\n/.test(text);
const withLineFeeds = (text: string): string => text.replaceAll('\r\n', '\n');

/** To replace selected text itself, Chromium adds an inline style, which violates the content security policy. */
const replaceSelectionOnInput = EditorView.domEventHandlers({
  beforeinput({ inputType, data }, view) {
    if (inputType !== 'insertText' || !data) return false;
    // Input can overtake the browser's own event, from which CodeMirror learns of a new selection.
    document.dispatchEvent(new Event('selectionchange'));
    const { state } = view;
    if (state.readOnly || state.selection.main.empty) return false;
    view.dispatch(state.replaceSelection(data), { userEvent: 'input.type', scrollIntoView: true });
    return true;
  },
});

function diagnostic(doc: Text, { line, message }: Problem): Diagnostic[] {
  if (line === null) return [];
  const { from, to, text } = doc.line(Math.max(1, Math.min(line, doc.lines)));
  return [{ from: from + Math.max(0, text.search(/\S/)), to, severity: 'error', message }];
}

export function Editor({ label, value, onChange, language = 'text', problems }: CodeEditorProps) {
  const host = useRef<HTMLDivElement>(null);
  const [view, setView] = useState<EditorView>();
  const readOnly = !onChange;
  const hasProblems = problems !== undefined;
  const shown = isCrlf(value) ? withLineFeeds(value) : value;
  const initial = useEffectEvent(() => shown);
  // Rendered at once: a `value` that lagged behind the typing would be written back over it.
  const report = useEffectEvent((text: string) =>
    flushSync(() => onChange?.(isCrlf(value) ? text.replaceAll('\n', '\r\n') : text)),
  );

  useEffect(() => {
    if (!host.current) return;
    const created = mount(host.current, initial(), { 'aria-label': label }, [
      EditorState.readOnly.of(readOnly),
      EditorView.clipboardInputFilter.of(withLineFeeds),
      EditorView.updateListener.of(({ docChanged, transactions, state }) => {
        if (docChanged && !transactions.some((one) => one.annotation(fromProps))) report(state.doc.toString());
      }),
      replaceSelectionOnInput,
      history(),
      // Indenting a new line deletes white space after the cursor, such as a byte order mark or a carriage return.
      language === 'yaml' ? [] : keymap.of([{ key: 'Enter', run: insertNewline, shift: insertNewline }]),
      keymap.of([...defaultKeymap, ...historyKeymap, ...searchKeymap]),
      hasProblems ? lintGutter() : [],
      LANGUAGES[language](),
    ]);
    setView(created);
    return () => created.destroy();
  }, [label, language, readOnly, hasProblems]);

  useEffect(() => {
    const current = view?.state.doc.toString() ?? shown;
    if (current === shown) return;
    // Replacing only what differs keeps the cursor and the scroll position.
    const changes = diff(current, shown, DIFF_LIMITS).map(({ fromA, toA, fromB, toB }) => ({
      from: fromA,
      to: toA,
      insert: shown.slice(fromB, toB),
    }));
    view?.dispatch({ changes, annotations: fromProps.of(true) });
  }, [view, shown]);

  useEffect(() => {
    if (!view || !problems) return;
    const diagnostics = problems.flatMap((problem) => diagnostic(view.state.doc, problem));
    view.dispatch(setDiagnostics(view.state, diagnostics));
  }, [view, problems]);

  return <div ref={host} />;
}

export function Diff({ label, before, after }: DiffViewProps) {
  const host = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (!host.current) return;
    const hidesCr = isCrlf(before) && isCrlf(after);
    const shown = (text: string) => (hidesCr ? withLineFeeds(text) : text);
    const view = mount(host.current, shown(after), { 'aria-label': label }, [
      EditorState.readOnly.of(true),
      EditorView.editable.of(false),
      unifiedMergeView({
        original: Text.of(shown(before).split('\n')),
        collapseUnchanged: { margin: 3 },
        diffConfig: DIFF_LIMITS,
        gutter: false,
        highlightChanges: before !== '' && after !== '',
        mergeControls: false,
      }),
    ]);
    return () => view.destroy();
  }, [label, before, after]);
  return <div ref={host} />;
}
