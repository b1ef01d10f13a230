{{- if (.Values.edge).enabled -}}
{{- $edge := .Values.edge -}}
{{- $group := list . "edge" -}}
{{- $name := include "quorate.groupName" $group -}}
{{- $scheme := include "quorate.scheme" . -}}
{{- $isPool := eq $edge.kind "Deployment" -}}
{{- $config := $edge.config | default dict -}}
{{- if and $isPool (not (get $config "read-only" | toString | eq "true")) -}}
  {{- $config = mergeOverwrite (dict "take-clients" true) $config -}}
{{- end -}}
{{- $ports := list (list "client" 2379 "TCP") -}}
{{- if $edge.consul -}}
  {{- $ports = append $ports (list "consul" 8500 "TCP") -}}
{{- end -}}
{{- if $edge.dns -}}
  {{- $ports = concat $ports (list (list "dns" 8600 "UDP") (list "dns-tcp" 8600 "TCP")) -}}
{{- end -}}
{{- $volumes := $edge.extraVolumes | default list -}}
{{- $mounts := $edge.extraVolumeMounts | default list -}}
{{- $volumes = append $volumes (dict "name" "quorate-edge-state" "emptyDir" (dict "medium" "Memory")) -}}
{{- $mounts = append $mounts (dict "name" "quorate-edge-state" "mountPath" "/var/lib/quorate-edge") -}}
{{- $config = mergeOverwrite (dict "state-file" "/var/lib/quorate-edge/state.json") $config -}}
{{- if .Values.secure.enabled -}}
  {{- $volumes = append $volumes (dict "name" "token" "secret" (dict "secretName" $edge.tokenSecret "defaultMode" 0440)) -}}
  {{- $mounts = append $mounts (dict "name" "token" "mountPath" "/run/quorate" "readOnly" true) -}}
{{- end -}}
{{- $metadata := dict "name" $name "namespace" .Release.Namespace "labels" (include "quorate.labels" . | fromYaml) -}}
{{- $_ := set $metadata.labels "app.kubernetes.io/component" "edge" -}}
{{- $selector := include "quorate.groupSelector" $group | fromYaml -}}
# Edge nodes are no members, so a pod that goes needs no clean-up.
apiVersion: apps/v1
kind: {{ $edge.kind }}
metadata: {{ toJson $metadata }}
spec:
  {{- if and $isPool (not $edge.autoscaling.enabled) }}
  replicas: {{ $edge.autoscaling.minReplicas }}
  {{- end }}
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector:
    matchLabels: {{ toJson $selector }}
  {{- if not (or $isPool $edge.hostPorts) }}
  # A node's clients have no other edge node, so the new pod starts before the old one stops.
  updateStrategy:
    rollingUpdate: {maxSurge: 10%, maxUnavailable: 0}
  {{- end }}
  template:
    metadata:
      labels: {{ merge (dict) $selector (.Values.podLabels | default dict) | toJson }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "quorate.podSettings" $group | nindent 6 }}
      {{- with include "quorate.accountName" $group }}
      {{- include "quorate.optionalAccount" . | nindent 6 }}
      {{- end }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- with $edge.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      {{- if $isPool }}
      {{- include "quorate.spread" $group | nindent 6 }}
      {{- end }}
      containers:
        - name: edge
          image: {{ include "quorate.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [edge]
          env:
            - name: POD_IP
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
            - name: QUORATE_NAME
              valueFrom:
                fieldRef: {fieldPath: {{ $isPool | ternary "metadata.name" "spec.nodeName" }}}
            - name: QUORATE_LISTEN_CLIENT
              value: "{{ .Values.listenHost }}:2379"
            - name: QUORATE_ADVERTISE_CLIENT
              value: "{{ $scheme }}://{{ eq .Values.listenHost "[::]" | ternary "[$(POD_IP)]" "$(POD_IP)" }}:2379"
            {{- if $edge.consul }}
            - name: QUORATE_LISTEN_CONSUL
              value: "{{ .Values.listenHost }}:8500"
            {{- end }}
            {{- if $edge.dns }}
            - name: QUORATE_LISTEN_DNS
              value: "{{ .Values.listenHost }}:8600"
            {{- end }}
            {{- if .Values.secure.enabled }}
            # It is read again at each renewal of the certificate.
            - name: QUORATE_JOIN_TOKEN_FILE
              value: /run/quorate/token
            {{- if $edge.hostPorts }}
            - name: HOST_IP
              valueFrom:
                fieldRef: {fieldPath: status.hostIP}
            {{- end }}
            - name: QUORATE_TLS_SAN
              value: "{{ include "quorate.dnsNames" (list . $name) }}{{ if $edge.hostPorts }},$(HOST_IP){{ end }}"
            {{- else }}
            - name: QUORATE_JOIN
              value: {{ include "quorate.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:2379
            {{- end }}
            {{- with include "quorate.insecure" (list . $config $edge.extraEnv) }}
            {{- nindent 12 . }}
            {{- end }}
            {{- include "quorate.settings" $config | trim | nindent 12 }}
            {{- with $edge.extraEnv }}
            {{- include "quorate.extraEnv" . | trim | nindent 12 }}
            {{- end }}
          {{- with $edge.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          ports:
            {{- range $ports }}
            - name: {{ first . }}
              containerPort: {{ index . 1 }}
              protocol: {{ last . }}
              {{- if $edge.hostPorts }}
              hostPort: {{ index . 1 }}
              {{- end }}
            {{- end }}
          readinessProbe:
            httpGet: {path: /readyz, port: client, scheme: {{ upper $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /livez, port: client, scheme: {{ upper $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources: {{ toJson $edge.resources }}
          securityContext: {{ toJson .Values.securityContext }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts: {{ toJson $mounts }}
      volumes: {{ toJson $volumes }}
---
apiVersion: v1
kind: Service
metadata: {{ toJson $metadata }}
spec:
  internalTrafficPolicy: {{ $isPool | ternary "Cluster" "Local" }}
  selector: {{ toJson $selector }}
  ports:
    {{- range $ports }}
    - {name: {{ first . }}, port: {{ index . 1 }}, protocol: {{ last . }}, targetPort: {{ first . }}}
    {{- end }}
{{- if $isPool }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{ toJson $metadata }}
spec:
  maxUnavailable: 25%
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{ toJson $selector }}
{{- if $edge.autoscaling.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {{ toJson $metadata }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ $name }}}
  minReplicas: {{ $edge.autoscaling.minReplicas }}
  maxReplicas: {{ $edge.autoscaling.maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: {type: Utilization, averageUtilization: {{ $edge.autoscaling.targetCPUUtilization }}}
  behavior:
    # The clients of a pod that goes register again at the others.
    scaleDown:
      policies:
        - {type: Percent, value: 25, periodSeconds: 60}
{{- end }}
{{- end }}
{{- with $edge.allowFrom }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{ toJson $metadata }}
spec:
  podSelector:
    matchLabels: {{ toJson $selector }}
  policyTypes: [Ingress]
  ingress:
    - from: {{ toJson . }}
{{- end }}
{{- end }}
