{{- /* The resize Job uses neither account: it runs before the upgrade that creates them. */ -}}
{{ include "quorate.serviceAccount" (list . "voters") }}
{{- if (.Values.edge).enabled }}
---
{{ include "quorate.serviceAccount" (list . "edge") }}
{{- end }}
