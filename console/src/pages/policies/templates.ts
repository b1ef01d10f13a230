// The text that a new policy starts with. As it stands it changes nothing, so that it is safe to apply.

import { isDefaults, nameOf, type Scope } from './policy';

const HINT = '# Uncomment what you need, with Ctrl+/ or Cmd+/.\n\n';

const CALLS = `# Timeouts and retries:
# call: {timeout: 2s, attempts: 2, retry_on: [connect_fail]}

# Prefer instances in the caller's zone:
# zones: {prefer: local}
`;

const SERVICE = `${CALLS}
# Admit only these callers, and limit their rate:
# callers: {verified: false, allow: [web], mode: audit}
# limits: [{name: total, rate: 1000/s, scope: fleet}]

# Send an alert:
# alerts: {min_healthy: 2, error_rate: 5%}
`;

export function template(scope: Scope): string {
  const examples = isDefaults(scope) ? CALLS : SERVICE;
  return `service: ${nameOf(scope)}\n\n${HINT}${examples}`;
}

/** Adds a route between two versions and the plan of a rollout, in the place of the examples if they are untouched. */
export function withCanary(text: string, stable: string, canary: string): string {
  return `${text.replace(HINT + SERVICE, '').trimEnd()}

subsets:
  stable: ${JSON.stringify(`version=${stable}`)}
  canary: ${JSON.stringify(`version=${canary}`)}
routes:
  - name: main
    to:
      - {subset: canary, weight: 0}
      - {subset: stable, weight: 100}
rollout: {route: main, subset: canary, steps: [5, 25, 50, 100], hold: 5m}
`;
}
