{{- if .Values.resize.followReplicas -}}
{{- $name := include "quorate.groupName" (list . "scaler") -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    verbs: [get]
    resourceNames:
      {{- range list "voters" "data" "session" }}
      - {{ include "quorate.groupName" (list $ .) }}
      {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
  {{- with include "quorate.accountName" (list . "voters") }}
  - {kind: ServiceAccount, name: {{ quote . }}, namespace: {{ $.Release.Namespace | quote }}}
  {{- end }}
---
# Removes the members of surplus pods that ran no preStop hook, and makes room for new pods.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  replicas: 1
  selector:
    matchLabels:
      {{- include "quorate.groupSelector" (list . "scaler") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "quorate.groupSelector" (list . "scaler") | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "quorate.podSettings" (list . "scaler" "voters") | nindent 6 }}
      serviceAccountName: {{ $name }}
      {{- if .Values.secure.enabled }}
      {{- include "quorate.rootCredentials" . | nindent 6 }}
      {{- end }}
      containers:
        - name: scaler
          image: {{ include "quorate.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            {{- include "quorate.syncMembers" . | nindent 12 }}
            - --endpoints={{ include "quorate.name" . }}-0.{{ include "quorate.domain" . }}:2379,{{ include "quorate.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:2379
            {{- if .Values.secure.enabled }}
            - --credentials=/run/quorate/root.pem
          volumeMounts:
            - {name: run, mountPath: /run/quorate, readOnly: true}
            {{- end }}
          resources: {{ toJson .Values.resize.resources }}
          securityContext: {{ toJson .Values.securityContext }}
          terminationMessagePolicy: FallbackToLogsOnError
{{- end }}
