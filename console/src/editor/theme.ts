// CodeMirror's look, from the console's tokens. Custom properties are inherited into the shadow root.

import { HighlightStyle, syntaxHighlighting } from '@codemirror/language';
import { EditorView } from '@codemirror/view';
import { tags } from '@lezer/highlight';

const sign = (content: string) => ({ content: `"${content}"`, position: 'absolute', left: '8px' });
const tint = (token: string) => `color-mix(in srgb, var(${token}) 22%, transparent)`;

export const theme = [
  EditorView.theme({
    '&': { color: 'var(--text)', fontSize: '13px', maxHeight: 'var(--editor-max-height)' },
    '&.cm-focused': { outline: 'none' },
    '.cm-scroller': { fontFamily: 'var(--mono)', lineHeight: '1.55', overflow: 'auto' },
    '.cm-content, .cm-gutter': { minHeight: 'var(--editor-min-height)' },
    '.cm-content': { caretColor: 'var(--text)' },
    '.cm-gutters': { background: 'var(--surface-2)', color: 'var(--muted)', borderColor: 'var(--border)' },
    '.cm-specialChar': { color: 'var(--bad)' },
    '.cm-tooltip, .cm-panels': { background: 'var(--surface-2)', color: 'var(--text)', borderColor: 'var(--border)' },
    '.cm-textfield, .cm-button': { background: 'var(--surface)', color: 'var(--text)' },
    '.cm-panel.cm-search [name=close]': { color: 'var(--text)' },
    '.cm-searchMatch': { background: tint('--warn') },
    '&.cm-merge-b .cm-line, .cm-deletedChunk .cm-deletedLine': { position: 'relative', paddingLeft: '24px' },
    '&.cm-merge-b .cm-changedLine': { background: 'var(--ok-soft)' },
    '&.cm-merge-b .cm-changedLine::before': sign('+'),
    '&.cm-editor.cm-merge-b .cm-changedText': { background: tint('--ok') },
    '.cm-deletedChunk': { background: 'var(--bad-soft)', paddingLeft: '0' },
    '.cm-deletedChunk .cm-deletedLine::before': sign('−'),
    '&.cm-editor .cm-deletedChunk .cm-deletedText': { background: tint('--bad') },
    '&.cm-editor .cm-collapsedLines': { background: 'var(--surface-2)', color: 'var(--muted)', padding: '2px 24px' },
    '.cm-collapsedLines::before, .cm-collapsedLines::after': { display: 'none' },
    // Safari on a phone zooms into smaller text that gets the focus.
    '@media (pointer: coarse)': { '.cm-content[contenteditable=true]': { fontSize: '16px' } },
  }),
  syntaxHighlighting(
    HighlightStyle.define([
      { tag: tags.propertyName, color: 'var(--accent)' },
      { tag: tags.string, color: 'var(--ok)' },
      { tag: [tags.number, tags.bool, tags.null, tags.labelName], color: 'var(--warn)' },
      { tag: [tags.comment, tags.punctuation], color: 'var(--muted)' },
    ]),
  ),
];
