// One document: its header, its draft, its deletion, and its tabs.

import type { ReactNode } from 'react';
import { useMe } from '../../api';
import { useParam } from '../../lib/url';
import { Loaded, Notice, Page, ServiceName, Tabs, Text } from '../../ui';
import { Signed } from '../policies/signature';
import { Action } from './Action';
import { DocumentBadges } from './badges';
import { VersionChanges } from './Changes';
import { type Document, nameOf, overtakerOf, type Scope, useStatus, type Version } from './document';
import { Editor } from './Editor';
import { History } from './History';
import { InForceBadge, InUse, Listeners } from './Listeners';
import { Release } from './Release';

const TABS = [
  { id: 'document', label: 'Document' },
  { id: 'release', label: 'Release' },
  { id: 'listeners', label: 'Listeners' },
  { id: 'history', label: 'History' },
];

export function DocumentPage({ scope }: { scope: Scope }) {
  const status = useStatus(scope);
  const document = status.data?.document;
  const [wanted] = useParam('tab', 'document');
  const tab = document && TABS.some(({ id }) => id === wanted) ? wanted : 'document';
  const inUse = status.data && <InUse status={status.data} />;
  return (
    <Page
      title={<ServiceName {...scope} />}
      documentTitle={`Document ${nameOf(scope)}`}
      crumbs={[{ label: 'Configuration', href: '/configuration' }]}
      description={status.data !== undefined && <Origin document={document} />}
      badges={
        status.data && (
          <>
            <DocumentBadges document={status.data.document} />
            <InForceBadge status={status.data} />
          </>
        )
      }
      actions={document && !document.deleted && <DocumentActions document={document} inUse={inUse} />}
    >
      {document?.deleted && <Deleted document={document} deleted={document.deleted} inUse={inUse} />}
      {document?.draft && <Draft document={document} draft={document.draft} />}
      {document && <Tabs label="Document" tabs={TABS} value={tab} reset={['version', 'from']} />}
      {tab === 'document' ? (
        <Editor scope={scope} status={status} />
      ) : (
        <Loaded query={status}>
          {(found) => (
            <>
              {found && tab === 'release' && <Release document={found.document} />}
              {found && tab === 'listeners' && <Listeners status={found} />}
              {found && tab === 'history' && <History scope={scope} document={found.document} />}
            </>
          )}
        </Loaded>
      )}
    </Page>
  );
}

function Origin({ document }: { document: Document | undefined }) {
  if (!document) return 'There is no such document yet.';
  const { current, requires_approval } = document;
  return (
    <>
      {current ? (
        <>
          Version {current.version} is current, written <Signed {...current.author} />.
        </>
      ) : (
        'No version is current.'
      )}
      {requires_approval && ' Each version needs the approval of a second user.'}
    </>
  );
}

function useRootOnly({ requires_approval }: Document) {
  return !useMe().root && requires_approval && 'Needs the role root, because the document requires approval';
}

interface DeletionProps {
  document: Document;
  inUse: ReactNode;
}

function DocumentActions({ document, inUse }: DeletionProps) {
  const rootOnly = useRootOnly(document);
  return (
    <>
      {document.requires_approval ? (
        <Action
          key="waive"
          document={document}
          action="waive_approval"
          label="Waive approval"
          done="Approval is no longer required"
          denied={rootOnly}
        >
          One user can then publish a version alone.
        </Action>
      ) : (
        <Action
          key="require"
          document={document}
          action="require_approval"
          label="Require approval"
          done="Approval is required"
        >
          Each version must then be a draft that another user has approved. Only root can undo this.
        </Action>
      )}
      <Action
        document={document}
        action="delete"
        label="Delete"
        done="Deleted"
        variant="danger"
        version={document.current?.version}
        warning={inUse}
        denied={rootOnly || (document.releasing && 'Abort or finish the release first')}
      >
        Running programs keep their values, but no other can open the document. Its versions stay, so you can undo this.
        {document.draft && ' The draft is lost.'}
      </Action>
    </>
  );
}

function Deleted({ document, deleted, inUse }: DeletionProps & { deleted: Version['author'] }) {
  const rootOnly = useRootOnly(document);
  return (
    <Notice tone="warn" title="This document is deleted">
      <div className="spread">
        <span>
          Deleted <Signed {...deleted} />
          <Text>{deleted.why && `: ${deleted.why}`}</Text>
        </span>
        <div className="row">
          <Action document={document} action="revert" label="Undo" done="Restored" variant="primary">
            A copy of the version that was last current goes to all listeners at once.
          </Action>
          <Action
            document={document}
            action="purge"
            label="Purge"
            done="Purged"
            variant="danger"
            denied={rootOnly}
            warning={inUse}
          >
            This removes all versions with their secrets, and cannot be undone.
          </Action>
        </div>
      </div>
    </Notice>
  );
}

function Draft({ document, draft }: { document: Document; draft: Version }) {
  const { user } = useMe();
  const { version, author, approval } = draft;
  const isUnapproved = document.requires_approval && !approval;
  const { namespace, name, current } = document;
  const changes = <VersionChanges scope={{ namespace, name }} from={current?.version} to={version} />;
  const common = { document, version, changes };
  return (
    <Notice title={`Version ${version} is a draft${isUnapproved ? ' that needs approval' : ''}`}>
      <div className="spread">
        <span>
          Written <Signed {...author} />
          <Text>{author.why && `: ${author.why}`}</Text>.{' '}
          {approval && (
            <>
              Approved <Signed {...approval} />.
            </>
          )}
        </span>
        <div className="row">
          {!approval && (
            <Action
              {...common}
              action="approve"
              label="Approve"
              done={`Version ${version} is approved`}
              variant={isUnapproved ? 'primary' : undefined}
              denied={user === author.user && 'Another user must approve your draft'}
            >
              You approve version {version} as it is shown here. No listener gets it until it is released.
            </Action>
          )}
          <Action
            {...common}
            action="release"
            label="Release"
            done={`Version ${version} is released`}
            variant={isUnapproved ? undefined : 'primary'}
            denied={
              (isUnapproved && 'Another user must approve it first') ||
              (document.releasing && 'Abort or finish the release first') ||
              (overtakerOf(document) && 'Merge the newer version into the draft first')
            }
          >
            The listeners get version {version}.
          </Action>
          <Action {...common} action="discard" label="Discard draft" done="The draft is discarded" variant="danger">
            This removes version {version}, and cannot be undone.
          </Action>
        </div>
      </div>
    </Notice>
  );
}
