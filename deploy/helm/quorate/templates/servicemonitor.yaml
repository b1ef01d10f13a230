{{- if .Values.serviceMonitor.enabled -}}
{{- range $component := list "headless" ((.Values.edge).enabled | default false | ternary "edge" "") | compact }}
{{- $name := include "quorate.groupName" (list $ (eq $component "edge" | ternary "edge" "voters")) }}
---
# Has the Prometheus Operator scrape every pod, ready or not. The members are one job, and the edge nodes another.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "quorate.labels" $ | fromYaml | merge (deepCopy ($.Values.serviceMonitor.labels | default dict)) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "quorate.groupSelector" (list $ $component) | nindent 6 }}
  endpoints:
    - port: client
      path: /metrics
      interval: {{ $.Values.serviceMonitor.interval }}
      scheme: {{ include "quorate.scheme" $ }}
      relabelings:
        # The alert rules select jobs whose name contains "quorate".
        - targetLabel: job
          replacement: {{ contains "quorate" $name | ternary $name (print $name "-quorate") }}
      {{- if $.Values.secure.enabled }}
      tlsConfig:
        serverName: {{ $name }}.{{ $.Release.Namespace }}.svc
        ca:
          secret: {name: {{ include "quorate.caSecret" $ | quote }}, key: tls.crt}
        {{- with $.Values.serviceMonitor.credentialsSecret }}
        cert:
          secret: {name: {{ quote . }}, key: credentials.pem}
        keySecret: {name: {{ quote . }}, key: credentials.pem}
        {{- end }}
      {{- end }}
{{- end }}
{{- end }}
