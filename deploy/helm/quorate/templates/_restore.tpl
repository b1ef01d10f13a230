{{/*
The init container of the voters that restores a backup. Takes $. It restores only in pod 0, and only if no pod has
data, so it may run before every start.
*/}}
{{- define "quorate.restore" -}}
{{- $values := .Values -}}
{{- $restore := $values.restore -}}
name: restore
image: {{ include "quorate.image" . | quote }}
imagePullPolicy: {{ $values.image.pullPolicy }}
args:
  - snapshot
  - restore
  - {{ quote $restore.from }}
  - --data-dir=/var/lib/quorate
  - --if-first-of=$(MEMBER_PEERS)
  - --own-peer=$(QUORATE_NAME).{{ include "quorate.domain" . }}:2380
  {{- if $values.secure.enabled }}
  - --peer-ca-cert-file=/run/quorate-ca/tls.crt
  - --peer-ca-key-file=/run/quorate-ca/tls.key
  {{- end }}
  {{- if not (kindIs "invalid" $restore.bumpRevision) }}
  - --bump-revision={{ include "quorate.text" $restore.bumpRevision }}
  {{- end }}
  {{- if $restore.bumpRevision }}
  - --mark-compacted
  {{- end }}
  {{- range $flag, $value := dict "to-revision" $restore.toRevision "to-time" $restore.toTime "cluster-id" $restore.clusterId }}
  {{- with $value }}
  - {{ printf "--%s=%s" $flag (include "quorate.text" .) | quote }}
  {{- end }}
  {{- end }}
  {{- if $restore.identitySecret }}
  - --identity=/run/quorate-restore/backup.key
  {{- end }}
  {{- range $restore.extraArgs }}
  - {{ quote . }}
  {{- end }}
env:
  - name: QUORATE_NAME
    valueFrom:
      fieldRef: {fieldPath: metadata.name}
  - name: MEMBER_PEERS
    valueFrom:
      configMapKeyRef: {name: {{ include "quorate.name" . }}-members, key: peers}
  {{- with concat ($values.extraEnv | default list) ($values.voters.extraEnv | default list) }}
  {{- include "quorate.extraEnv" . | trim | nindent 2 }}
  {{- end }}
{{- with concat ($values.envFrom | default list) ($values.voters.envFrom | default list) }}
envFrom: {{ toJson . }}
{{- end }}
resources: {{ toJson $values.voters.resources }}
securityContext: {{ toJson $values.securityContext }}
terminationMessagePolicy: FallbackToLogsOnError
volumeMounts:
  {{- include "quorate.memberMounts" . | nindent 2 }}
  {{- if $restore.identitySecret }}
  - {name: restore-identity, mountPath: /run/quorate-restore, readOnly: true}
  {{- end }}
{{- end -}}
