// What the judge has checked in a step, and what it could not.

import { Badge, Card, Table, Text } from '../../ui';
import { isActive, type Rollout } from './state';

const TONES = { passed: 'ok', pending: 'warn', failed: 'bad' } as const;
const words = (name: string) => name.replaceAll('_', ' ').replace(/^./, (letter) => letter.toUpperCase());

export function Checks({ rollout }: { rollout: Rollout }) {
  const { checks = [] } = rollout.evidence;
  if (checks.length === 0) return null;
  return (
    <Card flush title="Checks" description={isActive(rollout) ? 'Of this step' : 'Of the last step that was judged'}>
      <Table
        label="Checks"
        rows={checks}
        rowKey={({ name }) => name}
        columns={[
          { header: 'Evidence', cell: ({ name }) => words(name) },
          {
            header: 'Result',
            cell: ({ state }) => <Badge tone={TONES[state as keyof typeof TONES]}>{words(state)}</Badge>,
          },
          { header: 'Detail', cell: ({ detail }) => <Text>{detail}</Text> },
        ]}
      />
    </Card>
  );
}
