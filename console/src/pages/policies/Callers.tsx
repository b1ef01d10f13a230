// The programs that the deletion of a policy affects.

import { useLive } from '../../api';
import { namelessLabel } from '../../lib/calls';
import { count, plural } from '../../lib/format';
import { Notice, Text } from '../../ui';
import { Uncounted } from '../configuration/Listeners';
import { isDefaults, nameOf, type Scope } from './policy';

const MAX_LISTED = 10;

export function Callers({ scope, unreachable }: { scope: Scope; unreachable: string[] }) {
  const query = {
    namespace: scope.namespace,
    service: isDefaults(scope) ? undefined : scope.service,
    limit: MAX_LISTED,
  };
  const { edges = [], omitted = 0 } = useLive('/v1/inventory/edges', { query }).data ?? {};
  const callers = edges.filter(
    ({ service, subscribers }) => subscribers > 0 && (isDefaults(scope) || service === nameOf(scope)),
  );
  return (
    <>
      {callers.length > 0 && (
        <Notice tone="warn" title="The policy still has listeners">
          <ul className="policies-list" aria-label="Programs that listen">
            {callers.map((edge) => (
              <li key={`${edge.caller} ${edge.service}`}>
                <Text>{`${count(edge.subscribers)} of ${edge.caller ?? namelessLabel(edge)}, for ${edge.service}`}</Text>
              </li>
            ))}
            {omitted > 0 && <li>The call graph has {plural(omitted, 'more edge')}.</li>}
          </ul>
        </Notice>
      )}
      <Uncounted members={unreachable} />
    </>
  );
}
