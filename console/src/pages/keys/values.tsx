// A value on the screen: to read, to compare, and to edit.

import { useMemo, useRef } from 'react';
import { CodeEditor, DiffView } from '../../editor';
import { type AnyBytes, fromBytes, spelled, toBytes } from '../../lib/anyBytes';
import { bytes } from '../../lib/format';
import { useParam } from '../../lib/url';
import { Button, Copy, Notice, Segmented, toast } from '../../ui';
import { type Draft, draftOf, draftValue, hexDraft, hexDump, indented, isJson, isText } from './formats';

/** The hexadecimal digits of a larger file would not fit into a request. */
const MAX_FILE_BYTES = 4 << 20;
const TEXT = { value: 'text', label: 'Text' } as const;
const HEX = { value: 'hex', label: 'Hex' } as const;

function download(name: AnyBytes, value: AnyBytes) {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([toBytes(value).slice()], { type: 'application/octet-stream' }));
  link.download = spelled(name).split('/').at(-1) || 'value';
  link.click();
  URL.revokeObjectURL(link.href);
}

export function ValueView({ name, value }: { name: AnyBytes; value: AnyBytes }) {
  const [wanted, setWanted] = useParam('format', '', { reset: [] });
  const hasJson = useMemo(() => isJson(value), [value]);
  const formats = [
    ...(hasJson ? [{ value: 'json', label: 'JSON' }] : []),
    ...(typeof value === 'string' ? [TEXT] : []),
    HEX,
  ];
  const usual = useMemo(() => (hasJson ? 'json' : isText(value) ? 'text' : 'hex'), [value, hasJson]);
  const format = formats.find((one) => one.value === wanted)?.value ?? usual;
  const text = useMemo(() => {
    if (typeof value !== 'string' || format === 'hex') return hexDump(value);
    return format === 'json' ? indented(value) : value;
  }, [value, format]);
  if (value === '') return <p className="muted">The value is empty.</p>;
  return (
    <>
      <div className="spread">
        {typeof value === 'string' ? (
          <Segmented label="Format" options={formats} value={format} onChange={setWanted} />
        ) : (
          <span className="muted">Binary: the value is not UTF-8.</span>
        )}
        <div className="row">
          {typeof value === 'string' && <Copy text={value} label="Copy the value" />}
          <Button
            variant="ghost"
            small
            icon="download"
            label="Download the value"
            onClick={() => download(name, value)}
          />
        </div>
      </div>
      <CodeEditor key={format} label="Value" value={text} language={hasJson && format !== 'hex' ? 'json' : 'text'} />
    </>
  );
}

export function ValueDiff({ label, before, after }: { label: string; before: AnyBytes; after: AnyBytes }) {
  const [old, current] = useMemo(() => {
    return isText(before) && isText(after) ? [spelled(before), spelled(after)] : [hexDump(before), hexDump(after)];
  }, [before, after]);
  return <DiffView label={label} before={old} after={current} />;
}

interface InputProps {
  draft: Draft;
  /** Whether the value was JSON before the edit. */
  wasJson?: boolean;
  onChange: (draft: Draft) => void;
}

export function ValueInput({ draft, wasJson, onChange }: InputProps) {
  const picker = useRef<HTMLInputElement>(null);
  const value = useMemo(() => draftValue(draft), [draft]);
  const expectsJson = wasJson && draft.format === 'text';

  function convert(format: Draft['format']) {
    if (value === null || format === draft.format) return;
    if (format === 'hex') onChange(hexDraft(value));
    else if (typeof value === 'string') onChange({ format, text: value });
    else toast('These bytes are not UTF-8 text.', 'info');
  }

  async function load(file: File) {
    if (file.size > MAX_FILE_BYTES) return toast(`The file is larger than ${bytes(MAX_FILE_BYTES)}.`, 'bad');
    onChange(draftOf(fromBytes(new Uint8Array(await file.arrayBuffer()))));
  }

  return (
    <>
      <div className="spread">
        <Segmented label="Format" options={[TEXT, HEX]} value={draft.format} onChange={convert} />
        <Button small icon="file" onClick={() => picker.current?.click()}>
          Load a file
        </Button>
        <input
          ref={picker}
          type="file"
          hidden
          onChange={({ target }) => {
            const file = target.files?.[0];
            if (file) load(file).catch(() => toast('The file cannot be read.', 'bad'));
            target.value = '';
          }}
        />
      </div>
      <CodeEditor
        key={draft.format}
        label="Value"
        language={expectsJson ? 'json' : 'text'}
        value={draft.text}
        onChange={(text) => onChange({ ...draft, text })}
      />
      {value === null && <Notice tone="warn">Write two hexadecimal digits for each byte.</Notice>}
      {expectsJson && !isJson(draft.text) && <Notice tone="warn">The value is no longer valid JSON.</Notice>}
    </>
  );
}
