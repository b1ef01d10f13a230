{{- if (.Values.sync).enabled -}}
{{- $sync := .Values.sync -}}
{{- $account := include "quorate.accountName" (list . "sync") -}}
{{- /* Releases of the same name in two namespaces must not share a role. */ -}}
{{- $name := print (include "quorate.groupName" (list . "sync")) ":" .Release.Namespace -}}
{{- $kind := $sync.allNamespaces | ternary "ClusterRole" "Role" -}}
{{ include "quorate.serviceAccount" (list . "sync") }}
{{- range $namespace := $sync.namespaces | default (list .Release.Namespace) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  name: {{ quote $name }}
  {{- if not $sync.allNamespaces }}
  namespace: {{ quote $namespace }}
  {{- end }}
  labels:
    {{- include "quorate.labels" $ | nindent 4 }}
rules:
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
  {{- if $sync.readPods }}
  - {apiGroups: [""], resources: [pods], verbs: [list, watch]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ quote $name }}
  {{- if not $sync.allNamespaces }}
  namespace: {{ quote $namespace }}
  {{- end }}
  labels:
    {{- include "quorate.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ quote $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ quote $account }}, namespace: {{ quote $.Release.Namespace }}}
{{- end }}
{{- end }}
