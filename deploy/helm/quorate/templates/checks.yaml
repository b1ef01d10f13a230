{{- /* Rejects what values.schema.json cannot express. It renders nothing. */ -}}
{{- $name := include "quorate.name" . }}
{{- $voters := .Values.voters }}

{{- /* A StatefulSet's name, with "-session" and a revision hash, must fit in a label. */}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,42}[a-z0-9])?$" $name) }}
  {{- fail (printf "the name %q must start with a letter and have at most 44 lowercase letters, digits and dashes; set fullnameOverride" $name) }}
{{- end }}
{{- if gt (add .Values.data.replicas .Values.session.replicas) 127 }}
  {{- fail "data.replicas and session.replicas must add up to 127 or fewer: a cluster has at most 128 non-voting members, and a joining voter is one" }}
{{- end }}
{{- if not (or $voters.data .Values.data.replicas) }}
  {{- fail "no member would hold registry slots; set voters.data=true, or data.replicas to 1 or more" }}
{{- end }}
{{- if not (or $voters.sessions .Values.session.replicas) }}
  {{- fail "no member would serve clients; set voters.sessions=true, or session.replicas to 1 or more" }}
{{- end }}
{{- if and .Values.secure.caSecret (not .Values.secure.enabled) }}
  {{- fail "secure.caSecret has no effect without secure.enabled; set both or neither" }}
{{- end }}
{{- /* A secure member does not start with backups that it may neither encrypt nor leave unencrypted. */}}
{{- range $group := list "voters" "data" "session" }}
  {{- if and $.Values.secure.enabled (get $.Values $group).replicas }}
    {{- $container := first (include "quorate.pod" (list $ $group) | fromYaml).spec.containers }}
    {{- $given := dict }}
    {{- range $container.env }}
      {{- if or .valueFrom (not (has (.value | default "") (list "" "false"))) }}
        {{- $_ := set $given (trimPrefix "QUORATE_" .name | lower | replace "_" "-") true }}
      {{- end }}
    {{- end }}
    {{- range $container.args }}
      {{- $_ := set $given (trimPrefix "--" . | splitList "=" | first) (not (hasSuffix "=false" .)) }}
    {{- end }}
    {{- if and (get $given "backup-to") (not (or (get $given "backup-encrypt-to") (get $given "backup-unencrypted"))) }}
      {{- fail (printf "whoever reads a backup could act as root of this cluster; set %s.config.backup-encrypt-to to a public key from age-keygen. To accept the risk, set %s.config.backup-unencrypted=true" $group $group) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- with .Values.restore }}
  {{- if and (not .from) (or .toRevision .toTime .clusterId .identitySecret .extraArgs) }}
    {{- fail "restore.from is empty, so nothing would be restored; set it, or remove the other values under restore" }}
  {{- end }}
  {{- if and .toRevision .toTime }}
    {{- fail "restore.toRevision conflicts with restore.toTime; set one" }}
  {{- end }}
  {{- if and .from $.Values.resize.followReplicas (eq (int $voters.replicas) 1) }}
    {{- fail "a single voter would restore without asking the pods that kubectl scale adds; set voters.replicas to 3 or more, or turn on resize.followReplicas after removing restore.from" }}
  {{- end }}
{{- end }}
{{- if (.Values.edge).enabled }}
  {{- $edge := .Values.edge }}
  {{- if and .Values.secure.enabled (not $edge.tokenSecret) }}
    {{- fail "edge nodes need edge.tokenSecret; docs/operations/kubernetes.md shows how to create it" }}
  {{- end }}
  {{- if and $edge.tokenSecret (not .Values.secure.enabled) }}
    {{- fail "edge.tokenSecret has no effect without secure.enabled; set both or neither" }}
  {{- end }}
  {{- $workload := include (print .Template.BasePath "/edge.yaml") . | splitList "\n---" | first | fromYaml }}
  {{- include "quorate.checkEnv" (first $workload.spec.template.spec.containers).env }}
  {{- if eq $edge.kind "Deployment" }}
    {{- if $edge.hostPorts }}
      {{- fail "edge.hostPorts needs edge.kind=DaemonSet" }}
    {{- end }}
    {{- if and $edge.autoscaling.enabled (gt (int $edge.autoscaling.minReplicas) (int $edge.autoscaling.maxReplicas)) }}
      {{- fail "edge.autoscaling.minReplicas is above maxReplicas; raise maxReplicas" }}
    {{- end }}
    {{- if and $edge.autoscaling.enabled (not (or (($edge.resources).requests).cpu (($edge.resources).limits).cpu)) }}
      {{- fail "the autoscaler needs edge.resources.requests.cpu" }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if (.Values.sync).enabled }}
  {{- if not .Values.sync.cluster }}
    {{- fail "sync.cluster is empty; set it to a name that no other Kubernetes cluster uses" }}
  {{- end }}
  {{- if not (include "quorate.accountName" (list . "sync")) }}
    {{- fail "the sync needs a service account; set sync.serviceAccount.create or sync.serviceAccount.name" }}
  {{- end }}
  {{- if and .Values.sync.allNamespaces .Values.sync.namespaces }}
    {{- fail "sync.allNamespaces conflicts with sync.namespaces; set one" }}
  {{- end }}
  {{- if and .Values.secure.enabled (not .Values.sync.credentialsSecret) }}
    {{- fail "the sync needs sync.credentialsSecret; docs/guides/kubernetes-sync.md shows how to create it" }}
  {{- end }}
{{- end }}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- $was := dig "metadata" "annotations" "quorate/secure" "false" . }}
  {{- if ne $was (toString $.Values.secure.enabled) }}
    {{- fail (printf "secure.enabled cannot change after the installation; set secure.enabled=%s, or install a new release" $was) }}
  {{- end }}
{{- end }}

{{- /*
With parallel pod management, a rolling update restarts the last pod even while others are down. If the last pod is
new or down itself, the update waits until that one is ready, and then has a voter to spare.
*/}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- $checksum := include "quorate.pod" (list $ "voters") | fromYaml | toJson | sha256sum }}
  {{- $changes := ne $checksum (dig "metadata" "annotations" "quorate/pod-checksum" "" .) }}
  {{- if and $changes (eq $voters.updateStrategy "RollingUpdate") }}
    {{- $replicas := int $voters.replicas }}
    {{- $ready := list }}
    {{- range $number := until $replicas }}
      {{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name $number) }}
      {{- range dig "status" "conditions" list $pod }}
        {{- if and (eq .type "Ready") (eq .status "True") }}
          {{- $ready = append $ready $number }}
        {{- end }}
      {{- end }}
    {{- end }}
    {{- if and (gt $replicas 1) (eq (len $ready) (add1 (div $replicas 2))) (eq (last $ready) (sub $replicas 1)) }}
      {{- fail (printf "only %d of %d voters are ready, so a rolling update would lose the quorum; repair the others first, or set voters.updateStrategy=OnDelete and delete their pods first" (len $ready) $replicas) }}
    {{- end }}
  {{- end }}
{{- end }}
