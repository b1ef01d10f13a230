{{- /* Rejects what values.schema.json cannot express. It renders nothing. */ -}}
{{- $name := include "quorate.name" . }}
{{- $voters := .Values.voters }}

{{- /* A StatefulSet's name, with "-session" and a revision hash, must fit in a label. */}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,42}[a-z0-9])?$" $name) }}
  {{- fail (printf "the name %q must start with a letter and have at most 44 lowercase letters, digits and dashes; set fullnameOverride" $name) }}
{{- end }}
{{- if gt (add .Values.data.replicas .Values.session.replicas) 15 }}
  {{- fail "data.replicas and session.replicas must add up to 15 or fewer: a cluster has at most 16 non-voting members, and a joining voter is one" }}
{{- end }}
{{- if not (or $voters.data .Values.data.replicas) }}
  {{- fail "no member would hold registry slots; set voters.data=true, or data.replicas to 1 or more" }}
{{- end }}
{{- if not (or $voters.sessions .Values.session.replicas) }}
  {{- fail "no member would serve clients; set voters.sessions=true, or session.replicas to 1 or more" }}
{{- end }}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- $pod := include "quorate.pod" (list $ "voters") | fromYaml | toJson | sha256sum }}
  {{- $rolls := and (eq $voters.updateStrategy "RollingUpdate") (ne $pod (dig "metadata" "annotations" "quorate/pod-checksum" "" .)) }}

  {{- /* With parallel pod management, a rolling update restarts the last pod even while others are down. */}}
  {{- $replicas := int .spec.replicas }}
  {{- $ready := int (dig "status" "readyReplicas" 0 .) }}
  {{- if and $rolls (eq $replicas (int $voters.replicas)) (lt $ready $replicas) (eq $ready (int (add1 (div $replicas 2)))) }}
    {{- range dig "status" "conditions" list (lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name (sub $replicas 1))) }}
      {{- if and (eq .type "Ready") (eq .status "True") }}
        {{- fail (printf "only %d of %d voters are ready, so a rolling update would lose the quorum; repair the others first, or set voters.updateStrategy=OnDelete and delete their pods first" $ready $replicas) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
