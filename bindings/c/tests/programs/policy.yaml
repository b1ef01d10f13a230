# The policy that policy.c and wrapper.cpp run under.
service: governed
subsets: {stable: version=1, canary: version=2, next: version=3}
lanes: {}
call: {timeout: 2s, attempts: 2}
routes:
  - name: testers
    match: {caller: web, method: GET, path: {prefix: /cart}, labels: {group: beta}}
    to: {subset: canary}
    call: {try_timeout: 800ms, retry_on: [connect_fail, timeout]}
  - {name: early, match: {path: {exact: /next}}, to: {subset: next}, else: canary}
  - {name: main, to: {subset: stable}}
callers: {verified: false, allow: [web]}
limits:
  - {name: uploads, match: {method: PUT}, concurrency: 1}
  - {name: exports, match: {path: {exact: /export}}, rate: 1/h, per: labels.user}
