{{- if (.Values.sync).enabled -}}
{{- $sync := .Values.sync -}}
{{- $name := include "quorate.groupName" (list . "sync") -}}
{{- $namespaces := $sync.namespaces | default (list .Release.Namespace) -}}
{{- $volumes := $sync.extraVolumes | default list -}}
{{- $mounts := $sync.extraVolumeMounts | default list -}}
{{- if .Values.secure.enabled -}}
  {{- $volumes = append $volumes (dict "name" "credentials" "secret" (dict "secretName" $sync.credentialsSecret "defaultMode" 0440)) -}}
  {{- $mounts = append $mounts (dict "name" "credentials" "mountPath" "/run/quorate" "readOnly" true) -}}
{{- end -}}
# Registers EndpointSlices as instances. One pod is elected, and the others stand by.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
spec:
  replicas: {{ $sync.replicas }}
  selector:
    matchLabels:
      {{- include "quorate.groupSelector" (list . "sync") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "quorate.groupSelector" (list . "sync") | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "quorate.podSettings" (list . "sync") | nindent 6 }}
      serviceAccountName: {{ include "quorate.accountName" (list . "sync") | quote }}
      {{- with $sync.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "quorate.groupSelector" (list . "sync") | nindent 14 }}
      containers:
        - name: sync
          image: {{ include "quorate.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - sync
            - kubernetes
            - {{ print "--cluster=" $sync.cluster | quote }}
            {{- if $sync.allNamespaces }}
            - --all-namespaces
            {{- else }}
            - {{ print "--namespace=" (join "," $namespaces) | quote }}
            {{- end }}
            {{- with $sync.selector }}
            - {{ print "--selector=" . | quote }}
            {{- end }}
            {{- if not $sync.readPods }}
            - --no-pods
            {{- end }}
            - --endpoints={{ include "quorate.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:2379
            - "--metrics-listen={{ .Values.listenHost }}:2381"
            {{- range $sync.extraArgs }}
            - {{ quote . }}
            {{- end }}
            {{- if .Values.secure.enabled }}
            - --credentials=/run/quorate/credentials.pem
            {{- end }}
          {{- with $sync.extraEnv }}
          env:
            {{- include "quorate.extraEnv" . | trim | nindent 12 }}
          {{- end }}
          {{- with $sync.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          {{- with $mounts }}
          volumeMounts: {{ toJson . }}
          {{- end }}
          ports:
            - {name: metrics, containerPort: 2381}
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources: {{ toJson $sync.resources }}
          securityContext: {{ toJson .Values.securityContext }}
          terminationMessagePolicy: FallbackToLogsOnError
      {{- with $volumes }}
      volumes: {{ toJson . }}
      {{- end }}
{{- end }}
