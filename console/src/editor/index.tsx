// The code editor and the diff view. CodeMirror is loaded when the first of them is shown.

import { lazy, Suspense } from 'react';
import './editor.css';

export interface Problem {
  /** Counted from 1. Null if the problem has no place in the text. */
  line: number | null;
  message: string;
}

export interface CodeEditorProps {
  label: string;
  value: string;
  /** Without it, the text is read-only. */
  onChange?: (value: string) => void;
  language?: 'yaml' | 'json' | 'text';
  problems?: Problem[];
}

export interface DiffViewProps {
  label: string;
  before: string;
  after: string;
}

const Editor = lazy(async () => ({ default: (await import('./views')).Editor }));
const Diff = lazy(async () => ({ default: (await import('./views')).Diff }));

export function CodeEditor(props: CodeEditorProps) {
  return (
    <div className="editor">
      <Suspense>
        <Editor {...props} />
      </Suspense>
    </div>
  );
}

export function DiffView(props: DiffViewProps) {
  if (props.before === props.after) return <p className="muted">The texts are the same.</p>;
  return (
    <div className="editor editor-diff">
      <Suspense>
        <Diff {...props} />
      </Suspense>
    </div>
  );
}
