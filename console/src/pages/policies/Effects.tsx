// The result of a dry run: warnings, the changed settings, and the calls that would move.

import type { Schema } from '../../api';
import { duration, percent, plural, rate } from '../../lib/format';
import { Notice, Table, Text } from '../../ui';
import { nameOf } from './policy';

const MAX_FIELDS = 30;
const MAX_PREVIEWS = 5;

export function Effects({ outcome }: { outcome: Schema<'PolicyChanges'> }) {
  const { previews } = outcome;
  const prefix = (preview: Schema<'PolicyPreview'>) => (previews.length > 1 ? `${nameOf(preview)}: ` : '');
  const warnings = new Set([
    ...previews.flatMap((preview) => preview.warnings.map((warning) => prefix(preview) + warning)),
    ...outcome.warnings,
  ]);
  const withCalls = previews.filter(({ shifts }) => shifts.some((shift) => shift.rate_before > 0));
  return (
    <div className="stack">
      {warnings.size > 0 && (
        <Notice tone="warn" title={plural(warnings.size, 'warning')}>
          <ul className="policies-list">
            {[...warnings].map((warning) => (
              <li key={warning}>
                <Text>{warning}</Text>
              </li>
            ))}
          </ul>
        </Notice>
      )}
      <Fields fields={outcome.changes.flatMap(({ fields }) => fields)} />
      {withCalls.slice(0, MAX_PREVIEWS).map((preview) => (
        <Shifts key={nameOf(preview)} preview={preview} />
      ))}
      {withCalls.length > MAX_PREVIEWS && (
        <p className="muted">It also affects {plural(withCalls.length - MAX_PREVIEWS, 'more service')} with calls.</p>
      )}
      {previews.length > 0 && withCalls.length === 0 && (
        <p className="muted">No recent calls were reported, so there is no estimate of the traffic.</p>
      )}
    </div>
  );
}

function Fields({ fields }: { fields: Schema<'PolicyFieldChange'>[] }) {
  const settings = fields.filter(({ field }) => field !== 'service');
  if (settings.length === 0) return <p className="muted">No setting changes.</p>;
  const describe = ({ before, after }: Schema<'PolicyFieldChange'>) => {
    if (after === null) return 'removed';
    if (typeof after === 'object' && before === null) return 'added';
    return `${before === null ? 'not set' : JSON.stringify(before)} → ${JSON.stringify(after)}`;
  };
  return (
    <ul className="policies-list" aria-label="Changed settings">
      {settings.slice(0, MAX_FIELDS).map((change) => (
        <li key={change.field}>
          <Text mono>{change.field}</Text>: <Text>{describe(change)}</Text>
        </li>
      ))}
      {settings.length > MAX_FIELDS && <li>and {settings.length - MAX_FIELDS} more</li>}
    </ul>
  );
}

function Shifts({ preview }: { preview: Schema<'PolicyPreview'> }) {
  const total = preview.shifts.reduce((sum, shift) => sum + shift.rate_before, 0);
  const calls = (perSecond: number) => (
    <>
      {percent(perSecond / total)} <div className="muted small">{rate(perSecond)}</div>
    </>
  );
  const target = ({ route, subset }: Schema<'PolicyShift'>) => (
    <>
      {subset || 'all instances'} <div className="muted small">{route || 'no route'}</div>
    </>
  );
  return (
    <div>
      <p className="muted small">
        Calls to {nameOf(preview)}, from the last {duration(preview.window_ms)}
      </p>
      <Table
        label={`Calls to ${nameOf(preview)}`}
        rows={preview.shifts}
        rowKey={({ route, subset }) => `${route} ${subset}`}
        columns={[
          { header: 'Target', cell: target },
          { header: 'Instances', align: 'right', cell: (shift) => shift.instances },
          { header: 'Now', align: 'right', cell: (shift) => calls(shift.rate_before) },
          { header: 'After', align: 'right', cell: (shift) => calls(shift.rate_after) },
        ]}
      />
    </div>
  );
}
