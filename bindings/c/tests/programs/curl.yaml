# The policy that curl.c runs under.
service: governed
subsets: {first: version=0, second: version=1}
lanes: {}
breaker: {consecutive_failures: 100}
routes:
  - {name: by-header, match: {headers: {x-group: "a,b"}}, to: {subset: second}}
  - {name: by-label, match: {labels: {group: beta}}, to: {subset: second}}
  - {name: by-method, match: {method: PUT}, to: {subset: second}}
  - {name: pinned, match: {path: {prefix: /pinned}}, to: {subset: first}}
  - {name: try, match: {path: {prefix: /try}}, call: {try_timeout: 2s}}
  - {name: total, match: {path: {prefix: /total}}, call: {timeout: 2s}}
  - {name: once, match: {path: {prefix: /once}}, call: {attempts: 1}}
