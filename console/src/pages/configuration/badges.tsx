// The states of documents and versions, as badges.

import { Badge, type Tone } from '../../ui';
import { TONES } from '../rollouts/state';
import type { Document, Version } from './document';

const VERSION_TONES: Record<string, Tone> = { current: 'ok', releasing: 'info', draft: 'info', withdrawn: 'bad' };

export function VersionBadge({ version: { state } }: { version: Pick<Version, 'state'> }) {
  return <Badge tone={VERSION_TONES[state]}>{state}</Badge>;
}

/** Whatever there is beside the current version. */
export function DocumentBadges({
  document: { current, releasing, draft, release, deleted, requires_approval },
}: {
  document: Document;
}) {
  const state = release?.rollout.state;
  return (
    <>
      {deleted && <Badge>deleted</Badge>}
      {releasing && state && (
        <Badge tone={TONES[state]}>
          version {releasing.version} {state === 'paused' ? 'paused' : 'in release'}
        </Badge>
      )}
      {release && current && state === 'rolled_back' && release.version > current.version && (
        <Badge tone="bad">version {release.version} rolled back</Badge>
      )}
      {draft && (
        <Badge tone="info">
          {draft.approval ? 'approved draft' : requires_approval ? 'draft to approve' : 'draft'}
        </Badge>
      )}
    </>
  );
}
