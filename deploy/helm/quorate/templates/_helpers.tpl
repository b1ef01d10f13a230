{{/* Names, labels and addresses. A template that is about one group takes (list $ GROUP). */}}

{{- define "quorate.name" -}}
{{- $release := .Release.Name -}}
{{- .Values.fullnameOverride | default (contains "quorate" $release | ternary $release (print $release "-quorate")) -}}
{{- end -}}

{{/* The name of a group's StatefulSet. Its pods and their members are NAME-0, NAME-1 and so on. */}}
{{- define "quorate.groupName" -}}
{{- include "quorate.name" (first .) }}{{ if ne (last .) "voters" }}-{{ last . }}{{ end -}}
{{- end -}}

{{- define "quorate.domain" -}}
{{ include "quorate.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* The comma-separated addresses of the pods of some groups. Takes (list $ PORT GROUP...). */}}
{{- define "quorate.addresses" -}}
{{- $root := first . -}}
{{- $port := index . 1 -}}
{{- $addresses := list -}}
{{- range $group := slice . 2 -}}
  {{- range until (int (get $root.Values $group).replicas) -}}
    {{- $pod := printf "%s-%d" (include "quorate.groupName" (list $root $group)) . -}}
    {{- $addresses = append $addresses (printf "%s.%s:%d" $pod (include "quorate.domain" $root) $port) -}}
  {{- end -}}
{{- end -}}
{{- join "," $addresses -}}
{{- end -}}

{{/* GROUP=COUNT for all groups, comma-separated. */}}
{{- define "quorate.sizes" -}}
{{- range $index, $group := list "voters" "data" "session" -}}
{{ if $index }},{{ end }}{{ include "quorate.groupName" (list $ $group) }}={{ (get $.Values $group).replicas }}
{{- end -}}
{{- end -}}

{{- define "quorate.image" -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion -}}
{{ .Values.image.repository }}:{{ include "quorate.text" $tag }}
{{- end -}}

{{/* A value as a setting's text. Helm would print a large number from a file as 1e+06. */}}
{{- define "quorate.text" -}}
{{- if kindIs "string" . }}{{ . }}{{ else if kindIs "slice" . }}{{ join "," . }}{{ else }}{{ toJson . }}{{ end -}}
{{- end -}}

{{- define "quorate.selector" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "quorate.groupSelector" -}}
{{ include "quorate.selector" (first .) }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{- define "quorate.labels" -}}
{{ include "quorate.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- define "quorate.scheme" -}}
{{ .Values.secure.enabled | ternary "https" "http" }}
{{- end -}}

{{- define "quorate.caSecret" -}}
{{ .Values.secure.caSecret | default (print (include "quorate.name" .) "-ca") }}
{{- end -}}

{{- define "quorate.caVolume" -}}
name: ca
secret: {secretName: {{ include "quorate.caSecret" . | quote }}, defaultMode: 288} # 0440
{{- end -}}

{{/* The comma-separated DNS names of a Service. Takes (list $ SERVICE). */}}
{{- define "quorate.dnsNames" -}}
{{- $short := print (last .) "." (first .).Release.Namespace -}}
{{ last . }},{{ $short }},{{ $short }}.svc,{{ $short }}.svc.{{ (first .).Values.clusterDomain }}
{{- end -}}

{{/* The comma-separated names under which clients reach any member. */}}
{{- define "quorate.serviceNames" -}}
{{- $names := list -}}
{{- range $service := list (include "quorate.name" .) (print (include "quorate.name" .) "-headless") -}}
  {{- $names = append $names (include "quorate.dnsNames" (list $ $service)) -}}
{{- end -}}
{{- concat $names (.Values.secure.extraNames | default list) | join "," -}}
{{- end -}}

{{/*
The service account of "voters" (for all members), "edge" or "sync", as JSON. Its name is empty if there is none.
The defaults are repeated here, because `helm upgrade --reuse-values` takes those of the installed chart.
*/}}
{{- define "quorate.account" -}}
{{- $values := (first .).Values -}}
{{- $own := (eq (last .) "voters" | ternary $values (get $values (last .))).serviceAccount | default dict -}}
{{- $create := dig "create" (eq (last .) "sync") $own -}}
{{- $name := $own.name | default ($create | ternary (include "quorate.groupName" .) "") -}}
{{- dict "create" $create "name" $name "annotations" $own.annotations | toJson -}}
{{- end -}}

{{- define "quorate.accountName" -}}
{{ (include "quorate.account" . | fromJson).name }}
{{- end -}}

{{/* The ServiceAccount object, if the chart creates it. */}}
{{- define "quorate.serviceAccount" -}}
{{- $account := include "quorate.account" . | fromJson -}}
{{- if $account.create -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ quote $account.name }}
  namespace: {{ (first .).Release.Namespace | quote }}
  labels:
    {{- include "quorate.labels" (first .) | nindent 4 }}
  {{- with $account.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
{{- else if $account.annotations -}}
  {{- $key := eq (last .) "voters" | ternary "serviceAccount" (print (last .) ".serviceAccount") -}}
  {{- fail (printf "%s.annotations has no effect without %s.create; set that, or annotate your own account" $key $key) -}}
{{- end -}}
{{- end -}}
