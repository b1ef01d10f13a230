{{- /* The generated CA. An upgrade, and an installation on the volumes of an earlier one, keep the existing CA. */ -}}
{{- if and .Values.secure.enabled (not .Values.secure.caSecret) }}
{{- $name := include "quorate.caSecret" . }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $name).data }}
{{- if not $data }}
  {{- if lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quorate.name" .) | dig "metadata" "annotations" "quorate/secure" "" | eq "true" }}
    {{- fail (printf "the Secret %s is missing, and the members would reject a new CA; restore it, or name their CA in secure.caSecret" $name) }}
  {{- end }}
  {{- $ca := genCA (print "Quorate CA " (include "quorate.name" .)) 3650 }}
  {{- $data = dict "tls.crt" (b64enc $ca.Cert) "tls.key" (b64enc $ca.Key) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    # Like the volumes, it outlives `helm uninstall`.
    helm.sh/resource-policy: keep
type: kubernetes.io/tls
# `helm template` cannot see the existing CA. Applying its new one fails, instead of locking out every client.
immutable: true
data: {{ toJson $data }}
{{- end }}
