// The findings of `quorate doctor`, each with its fix.

import type { Schema } from '../../api';
import { plural } from '../../lib/format';
import { Badge, Card, Loaded, Notice, Text } from '../../ui';
import type { ClusterQuery } from './report';
import './cluster.css';

export function Findings({ query }: { query: ClusterQuery }) {
  return (
    <Card
      title="Doctor"
      description={
        <>
          The findings of <code>quorate doctor</code>. Run that command to also test whether clients reach each member.
        </>
      }
    >
      <Loaded query={query}>
        {({ findings, members }) =>
          findings.length === 0 ? (
            <p className="muted">No findings on {plural(members.length, 'member')}.</p>
          ) : (
            <ul className="cluster-findings" aria-label="Findings">
              {findings.map((finding, index) => (
                <Finding key={index} finding={finding} />
              ))}
            </ul>
          )
        }
      </Loaded>
      {query.data?.quorum === false && query.data.voters_up < query.data.majority && (
        <Notice>
          This server may only be cut off from a working majority. Before you recover anything, open the console of
          another member.
        </Notice>
      )}
    </Card>
  );
}

function Finding({ finding: { severity, code, problem, advice } }: { finding: Schema<'ClusterFinding'> }) {
  return (
    <li>
      <div>
        <Badge tone={severity === 'error' ? 'bad' : 'warn'}>{severity}</Badge>
      </div>
      <div>
        <p>
          <Text>{problem.charAt(0).toUpperCase() + problem.slice(1)}</Text>{' '}
          <span className="mono small muted">{code}</span>
        </p>
        <p className="muted">
          <strong>Fix:</strong> <Advice text={advice} />
        </p>
      </div>
    </li>
  );
}

/** Sets flags, and the commands that the server quotes, as code. */
function Advice({ text }: { text: string }) {
  return text.split(/('quorate [^']+'|--[a-z-]+)/).map((part, index) => (
    <Text key={index} mono={index % 2 === 1}>
      {index % 2 === 1 ? part.replaceAll("'", '') : part}
    </Text>
  ));
}
