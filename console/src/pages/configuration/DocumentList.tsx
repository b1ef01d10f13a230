// All documents that the user may read.

import { useState } from 'react';
import { useCan, useLive } from '../../api';
import { splitName } from '../../lib/names';
import { links, navigate, useCursor, useParam } from '../../lib/url';
import {
  Badge,
  Button,
  Card,
  Checkbox,
  type Column,
  Confirm,
  Empty,
  Field,
  Loaded,
  Page,
  Pager,
  SearchField,
  Segmented,
  Select,
  ServiceName,
  Table,
  Text,
  Time,
  Toolbar,
} from '../../ui';
import { authorOf } from '../policies/signature';
import { DocumentBadges } from './badges';
import { type Document, nameOf, newestOf, useDenied } from './document';
import { Matches } from './Matches';

const lastChange = (document: Document) => newestOf(document)?.author ?? document.deleted;

const COLUMNS: Column<Document>[] = [
  {
    header: 'Document',
    cell: ({ namespace, name }) => (
      <ServiceName namespace={namespace} name={name} href={links.document(namespace, name)} />
    ),
  },
  {
    header: 'State',
    cell: (one) => (
      <div className="row">
        {one.current && <Badge tone="ok">version {one.current.version}</Badge>}
        <DocumentBadges document={one} />
      </div>
    ),
  },
  { header: 'Format', wide: true, cell: (one) => newestOf(one)?.format },
  {
    header: 'Changed',
    wide: true,
    cell: (one) => {
      const change = lastChange(one);
      return change && <Time ms={change.at_ms} />;
    },
  },
  { header: 'By', wide: true, cell: (one) => <Text>{authorOf(lastChange(one) ?? {})}</Text> },
  { header: 'Reason', wide: true, cell: (one) => <Text>{lastChange(one)?.why}</Text> },
];

const SUBJECTS = [
  { value: 'names', label: 'Names' },
  { value: 'contents', label: 'Contents' },
];

export function DocumentList() {
  const [namespace, setNamespace] = useParam('namespace', '*');
  const [search, setSearch] = useParam('search');
  const [subject, setSubject] = useParam('in', 'names');
  const [matchCase, setMatchCase] = useParam('match_case');
  const isInside = subject === 'contents';
  const cursor = useCursor();
  const [isCreating, setCreating] = useState(false);
  const denied = !useCan().anyService('write_config') && 'Needs the write_config right on a document';
  const query = { namespace, search, limit: 50, after: cursor.after };
  const page = useLive('/v1/configs', { query }, { enabled: !isInside });
  // No route lists the namespaces. A search finds those beyond the first page.
  const first = useLive('/v1/configs', { query: { namespace: '*', limit: 200 } }, { interval: false });
  const namespaces = new Set([first, page].flatMap(({ data }) => data?.documents ?? []).map((one) => one.namespace));
  const options = [
    { value: '*', label: 'All namespaces' },
    ...[...namespaces].sort().map((value) => ({ value, label: value })),
  ];
  const empty = search ? (
    <Empty title="No document matches">The search looks at namespaces and names. Choose Contents to look inside.</Empty>
  ) : (
    <Empty title="No documents yet" command="quorate config publish orders.yaml">
      Choose New document to write one here, or publish a file.
    </Empty>
  );
  return (
    <Page
      title="Configuration"
      description="A document is a file of settings that the servers check, keep versions of, and push to programs."
      actions={
        <Button variant="primary" icon="plus" denied={denied} onClick={() => setCreating(true)}>
          New document
        </Button>
      }
    >
      <Toolbar>
        <SearchField label="Search documents" value={search} onChange={setSearch} />
        <Segmented label="Search in" value={subject} options={SUBJECTS} onChange={setSubject} />
        <Select label="Namespace" value={namespace} options={options} onChange={setNamespace} />
        {isInside && (
          <Checkbox label="Match case" checked={!!matchCase} onChange={(on) => setMatchCase(on ? 'true' : '')} />
        )}
      </Toolbar>
      {isInside ? (
        <Matches namespace={namespace} text={search.trim()} matchCase={!!matchCase} />
      ) : (
        <Loaded query={page}>
          {({ documents, next, total, filtered }) => (
            <>
              <Card flush>
                <Table label="Documents" rows={documents} rowKey={nameOf} columns={COLUMNS} empty={empty} />
                <Pager cursor={cursor} next={next} shown={documents.length} total={total} />
              </Card>
              {filtered && <p className="muted small">Only the documents that your roles may read are listed.</p>}
            </>
          )}
        </Loaded>
      )}
      {isCreating && (
        <NewDocument within={namespace === '*' ? 'default' : namespace} onClose={() => setCreating(false)} />
      )}
    </Page>
  );
}

function NewDocument({ within, onClose }: { within: string; onClose: () => void }) {
  const [text, setText] = useState('');
  const [namespace, name] = splitName(text.trim(), within);
  const denied = useDenied({ namespace, name });
  return (
    <Confirm
      title="New document"
      confirm="Continue"
      disabled={!name || !!denied}
      onConfirm={() => navigate(links.document(namespace, name))}
      onClose={onClose}
    >
      <Field
        label="Name"
        hint={
          (name && denied) || `NAMESPACE/NAME, or a name in the namespace ${within}. Its suffix suggests the format.`
        }
      >
        <input
          placeholder="shop/orders.yaml"
          autoCapitalize="off"
          autoComplete="off"
          value={text}
          onChange={(event) => setText(event.target.value)}
        />
      </Field>
    </Confirm>
  );
}
