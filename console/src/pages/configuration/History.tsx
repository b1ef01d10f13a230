// A document's versions, the difference between any two, and the revert to one.

import { useLive } from '../../api';
import { hrefWith, useParam } from '../../lib/url';
import { Card, Empty, Facts, Link, Loaded, Select, Table, Text } from '../../ui';
import { Signed } from '../policies/signature';
import { Action } from './Action';
import { VersionBadge } from './badges';
import { VersionChanges } from './Changes';
import { type Document, paramsOf, type Scope, type Version } from './document';

interface Props {
  scope: Scope;
  document: Document;
}

export function History(props: Props) {
  const history = useLive('/v1/configs/{document}/versions', paramsOf(props.scope));
  return <Loaded query={history}>{({ versions }) => <Versions {...props} versions={versions} />}</Loaded>;
}

function Versions({ scope, document, versions }: Props & { versions: Version[] }) {
  const [wanted] = useParam('version');
  const [from, setFrom] = useParam('from');
  const selected = versions.find(({ version }) => String(version) === wanted) ?? versions[0];
  if (!selected) {
    return (
      <Card>
        <Empty title="No versions" />
      </Card>
    );
  }
  const { version, state, approval, restores } = selected;
  const others = versions
    .filter((one) => one !== selected)
    .map((one) => ({ value: String(one.version), label: `Against version ${one.version}` }));
  const obstacle =
    (document.releasing && 'Abort or finish the release first') ||
    (document.requires_approval && state === 'withdrawn' && 'It has never been current, so it needs approval');
  return (
    <div className="policies-halves">
      <Card flush title="Versions">
        <Table
          label="Versions"
          rows={versions}
          rowKey={(one) => one.version}
          selected={(one) => one === selected}
          columns={[
            {
              header: 'Version',
              cell: (one) => (
                <Link className="nowrap" href={hrefWith({ version: one.version, from: undefined })}>
                  Version {one.version}
                </Link>
              ),
            },
            { header: 'State', cell: (one) => <VersionBadge version={one} /> },
            { header: 'Reason', wide: true, cell: ({ author }) => <Text>{author.why}</Text> },
            { header: 'Written', cell: ({ author }) => <Signed {...author} /> },
          ]}
        />
      </Card>
      <Card
        title={`Version ${version}`}
        actions={
          <>
            <Select
              label="Compare"
              value={from}
              options={[{ value: '', label: 'Its own changes' }, ...others]}
              onChange={setFrom}
            />
            {(state === 'replaced' || state === 'withdrawn') && (
              <Action
                document={document}
                action="revert"
                label="Revert to this"
                done={`Reverted to version ${version}`}
                variant="danger"
                version={version}
                basis={document.current?.version}
                denied={obstacle}
                changes={<VersionChanges scope={scope} from={document.current?.version} to={version} />}
              >
                A copy of version {version}, with its secrets, goes to all listeners at once.
              </Action>
            )}
          </>
        }
      >
        {(approval || restores) && (
          <Facts
            items={[
              restores !== null && ['Copy of', `version ${restores}`],
              approval && ['Approved', <Signed key="approval" {...approval} />],
            ]}
          />
        )}
        <VersionChanges scope={scope} from={Number(from) || undefined} to={version} />
      </Card>
    </div>
  );
}
