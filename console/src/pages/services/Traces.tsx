// The traces of a row's failed and slow calls, as links if the server has a URL template.

import type { Schema } from '../../api';
import { duration } from '../../lib/format';
import { Copy } from '../../ui';
import { NONE } from './figures';

const SHORT_ID = 8;

export function Traces({ traces }: { traces: Schema<'TrafficTrace'>[] | undefined }) {
  if (!traces) return NONE;
  return traces.map(({ trace_id, failed, latency_ms, url }) => {
    const id = <code title={trace_id}>{trace_id.slice(0, SHORT_ID)}</code>;
    return (
      <div key={trace_id} className="small nowrap">
        {url ? (
          <a href={url} target="_blank" rel="noopener noreferrer">
            {id}
          </a>
        ) : (
          id
        )}{' '}
        {failed ? <span className="tone-bad">failed</span> : 'slow'}, {duration(latency_ms)}
        <Copy text={trace_id} label={`Copy the trace ID ${trace_id}`} />
      </div>
    );
  });
}
