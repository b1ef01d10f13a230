# All that depends on the replica counts. A container reads it at its start, so a change restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate.name" . }}-members
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
data:
  peers: {{ include "quorate.addresses" (list . 2380 "voters" "data" "session") | quote }}
  sizes: {{ include "quorate.sizes" . | quote }}
