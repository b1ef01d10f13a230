# A policy with every section. The tests and the fuzzer start from it.
service: shop/orders
balance: {algorithm: p2c, panic_threshold: 0.5, slow_start: {window: 30s}}
breaker: {consecutive_failures: 5, failure_rate: 0.5}
outlier: {max_ejected: 0.1, fleet: true}
retry_budget: {ratio: 0.2, per_second: 10}
subsets: {stable: "version=1.4", canary: "version=1.5"}
lanes: {label: lane, missing: base}
zones: {prefer: local, then: [eu-2], others: true}
call: {timeout: 2s, try_timeout: 800ms, attempts: 2, retry_on: [connect_fail, overloaded]}
routes:
  - name: testers
    match: {caller: [shop/web], labels: {group: [beta]}}
    to: [{subset: canary}]
    else: stable
  - name: reports
    match: {method: [GET], path: {prefix: /reports}}
    to: [{subset: stable}]
    call: {timeout: 30s, try_timeout: 10s, retry_on: [connect_fail, timeout, fail]}
  - name: main
    to: [{subset: canary, weight: 5}, {subset: stable, weight: 95}]
    sticky: user
callers: {allow: [shop/web, ops/*], deny: [ops/crawler], verified: false, mode: audit}
limits:
  - {name: total, rate: 5000/s, burst: 500, scope: fleet}
  - {name: fair, rate: 20/s, per: labels.user, max_keys: 10000}
  - {name: busy, concurrency: 200}
propagate_headers: [x-tenant]
rollout: {route: main, subset: canary, steps: [5, 25, 50, 100], hold: 5m, min_calls: 2000, worse: 2, slow: 300ms}
alerts: {min_healthy: 2, error_rate: 5%, latency: 500ms, percentile: 99, for: 30s, labels: {team: checkout}}
