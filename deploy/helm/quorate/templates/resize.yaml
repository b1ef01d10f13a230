{{- if .Values.resize.enabled -}}
# Drains and removes the members beyond the new replica counts, while their pods still run.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "quorate.name" . }}-resize
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # The command retries by itself. A second pod, or one that starts late, could remove members after helm has given up.
  backoffLimit: 0
  activeDeadlineSeconds: {{ add .Values.resize.timeoutSeconds 30 }}
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        {{- include "quorate.groupSelector" (list . "resize") | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.resize.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "quorate.podSettings" (list . "voters") | nindent 6 }}
      restartPolicy: Never
      {{- if .Values.secure.enabled }}
      {{- include "quorate.rootCredentials" . | nindent 6 }}
      {{- end }}
      containers:
        - name: resize
          image: {{ include "quorate.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - resize
            {{- range splitList "," (include "quorate.sizes" .) }}
            - {{ . }}
            {{- end }}
            - --from=$(DEPLOYED_SIZES)
            - --endpoints={{ include "quorate.addresses" (list . 2379 "voters") }}
            - --timeout={{ .Values.resize.timeoutSeconds }}s
            - --by=helm
            - --why=replica count
            {{- if .Values.secure.enabled }}
            - --credentials=/run/quorate/root.pem
          volumeMounts:
            - {name: run, mountPath: /run/quorate, readOnly: true}
            {{- end }}
          env:
            - name: DEPLOYED_SIZES
              valueFrom:
                configMapKeyRef: {name: {{ include "quorate.name" . }}-members, key: sizes}
          resources: {{ toJson .Values.resize.resources }}
          securityContext: {{ toJson .Values.securityContext }}
          terminationMessagePolicy: FallbackToLogsOnError
{{- end }}
