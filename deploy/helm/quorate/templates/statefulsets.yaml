{{- /* A StatefulSet and a disruption budget for each group that has replicas. */ -}}
{{- range $group := list "voters" "data" "session" }}
{{- $own := get $.Values $group }}
{{- $name := include "quorate.groupName" (list $ $group) }}
{{- $pod := include "quorate.pod" (list $ $group) }}
{{- if $own.replicas }}
{{- include "quorate.checkEnv" (first (fromYaml $pod).spec.containers).env }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "quorate.labels" $ | nindent 4 }}
  annotations:
    quorate/pod-checksum: {{ fromYaml $pod | toJson | sha256sum | quote }}
    quorate/secure: {{ $.Values.secure.enabled | quote }}
spec:
  replicas: {{ $own.replicas }}
  serviceName: {{ include "quorate.name" $ }}-headless
  # No pod can catch up before a majority runs.
  podManagementPolicy: Parallel
  updateStrategy:
    type: {{ $own.updateStrategy }}
  minReadySeconds: {{ $.Values.minReadySeconds }}
  selector:
    matchLabels:
      {{- include "quorate.groupSelector" (list $ $group) | nindent 6 }}
  template:
    {{- $pod | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $own.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $own.storage.size }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "quorate.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "quorate.groupSelector" (list $ $group) | nindent 6 }}
{{- end }}
{{- end }}
