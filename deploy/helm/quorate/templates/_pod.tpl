{{/* The pods. A template takes (list $ GROUP), unless its comment says otherwise. */}}

{{/* The fields that all pods share. With (list $ "scaler" GROUP), the pod gets a token to read the replica counts. */}}
{{- define "quorate.podSettings" -}}
{{- $values := (first .).Values -}}
{{- $isScaler := eq (index . 1) "scaler" -}}
automountServiceAccountToken: {{ or $isScaler (eq (last .) "sync") }}
# The variables of a Service named quorate-* would look like settings.
enableServiceLinks: false
securityContext: {{ toJson $values.podSecurityContext }}
{{- with $values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with $values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with (get $values (last .)).nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with (get $values (last .)).tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end -}}

{{/*
A service account that a later revision may drop. Takes its name. The API server fills each of these fields from the
other, so unless Helm removes both, the pods keep an account that no longer exists.
*/}}
{{- define "quorate.optionalAccount" -}}
serviceAccountName: {{ quote . }}
serviceAccount: {{ quote . }}
{{- end -}}

{{- define "quorate.spread" -}}
{{- $spread := (first .).Values.spread -}}
topologySpreadConstraints:
  {{- range $key, $rule := dict "topology.kubernetes.io/zone" $spread.zones "kubernetes.io/hostname" $spread.nodes }}
  - topologyKey: {{ $key }}
    maxSkew: 1
    whenUnsatisfiable: {{ $rule }}
    labelSelector:
      matchLabels:
        {{- include "quorate.groupSelector" $ | nindent 8 }}
  {{- end }}
{{- end -}}

{{/* The zone and the other settings, as environment variables. Takes a `config`. */}}
{{- define "quorate.settings" -}}
{{- if not (hasKey . "zone") }}
- name: QUORATE_ZONE
  valueFrom:
    fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
{{- end }}
{{- range $name, $value := . }}
- name: QUORATE_{{ $name | upper | replace "-" "_" }}
  value: {{ include "quorate.text" $value | quote }}
{{- end }}
{{- end -}}

{{/*
The variable with which a server of a plaintext release may listen on the pod's address, unless the values set it
themselves. Takes (list $ CONFIG EXTRA_ENV).
*/}}
{{- define "quorate.insecure" -}}
{{- $isSet := hasKey (index . 1) "insecure" -}}
{{- range last . }}{{ if eq .name "QUORATE_INSECURE" }}{{ $isSet = true }}{{ end }}{{ end -}}
{{- if not (or (first .).Values.secure.enabled $isSet) -}}
- name: QUORATE_INSECURE
  value: "true"
{{- end -}}
{{- end -}}

{{/* The entries of `env` for a list of variables, of which the last of each name counts. */}}
{{- define "quorate.extraEnv" -}}
{{- $last := dict -}}
{{- range . }}{{ $_ := set $last .name . }}{{ end -}}
{{- range . }}
{{- with get $last .name }}
- {{ toJson . }}
{{- $_ := unset $last .name }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Fails if a container's `env` has a name twice, which Kubernetes cannot patch or apply. */}}
{{- define "quorate.checkEnv" -}}
{{- $seen := dict -}}
{{- range . -}}
  {{- if hasKey $seen .name -}}
    {{- fail (printf "extraEnv has %s, which the chart or `config` already sets; remove it from extraEnv" .name) -}}
  {{- end -}}
  {{- $_ := set $seen .name true -}}
{{- end -}}
{{- end -}}

{{/* The arguments that the scaler and the members' hooks share. Takes $. */}}
{{- define "quorate.syncMembers" -}}
- sync
- members
{{- range list "voters" "data" "session" }}
- {{ include "quorate.groupName" (list $ .) }}
{{- end }}
- --namespace={{ .Release.Namespace }}
{{- end -}}

{{/* The volumes and the init container that write /run/quorate/root.pem. Takes $. */}}
{{- define "quorate.rootCredentials" -}}
volumes:
  - name: run
    emptyDir: {medium: Memory}
  - {{ include "quorate.caVolume" . | indent 4 | trim }}
initContainers:
  - name: credentials
    image: {{ include "quorate.image" . | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    args:
      - cert
      - root
      - --ca-cert-file=/run/quorate-ca/tls.crt
      - --ca-key-file=/run/quorate-ca/tls.key
      - --out=/run/quorate/root.pem
    resources: {{ toJson .Values.resize.resources }}
    securityContext: {{ toJson .Values.securityContext }}
    terminationMessagePolicy: FallbackToLogsOnError
    volumeMounts:
      - {name: run, mountPath: /run/quorate}
      - {name: ca, mountPath: /run/quorate-ca, readOnly: true}
{{- end -}}

{{/* The `volumeMounts` of a member. Takes $. */}}
{{- define "quorate.memberMounts" -}}
- {name: data, mountPath: /var/lib/quorate}
- {name: run, mountPath: /run/quorate}
{{- if .Values.secure.enabled }}
- {name: ca, mountPath: /run/quorate-ca, readOnly: true}
{{- end }}
{{- range .Values.extraVolumeMounts }}
- {{ toJson . }}
{{- end }}
{{- end -}}

{{/* A member. Nothing in it may depend on a replica count, or scaling would restart every pod. */}}
{{- define "quorate.pod" -}}
{{- $root := first . -}}
{{- $group := last . -}}
{{- $values := $root.Values -}}
{{- $own := get $values $group -}}
{{- $scheme := include "quorate.scheme" $root -}}
{{- $roles := list $group -}}
{{- if eq $group "voters" -}}
  {{- $roles = list "voter" ($own.data | ternary "data" "") ($own.sessions | ternary "session" "") | compact -}}
{{- end -}}
{{- $config := mergeOverwrite (deepCopy ($values.config | default dict)) ($own.config | default dict) -}}
{{- if and $values.autoRepair (not (hasKey $config "auto-repair")) }}{{ $_ := set $config "auto-repair" true }}{{ end -}}
{{- $extraEnv := concat ($values.extraEnv | default list) ($own.extraEnv | default list) -}}
{{- $restores := and (eq $group "voters") ($values.restore).from -}}
metadata:
  labels:
    {{- include "quorate.groupSelector" . | nindent 4 }}
    quorate/member: "true"
    quorate/serves-clients: {{ has "session" $roles | quote }}
    {{- with $values.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with $values.podAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- $account := include "quorate.accountName" (list $root "voters") }}
  {{- if or $account $values.resize.followReplicas }}
  {{- include "quorate.optionalAccount" ($account | default (include "quorate.groupName" (list $root "scaler"))) | nindent 2 }}
  {{- end }}
  {{- if $values.resize.followReplicas }}
  {{- include "quorate.podSettings" (list $root "scaler" $group) | nindent 2 }}
  terminationGracePeriodSeconds: {{ add $values.terminationGracePeriodSeconds $values.resize.timeoutSeconds }}
  {{- else }}
  {{- include "quorate.podSettings" . | nindent 2 }}
  terminationGracePeriodSeconds: {{ $values.terminationGracePeriodSeconds }}
  {{- end }}
  {{- with $own.affinity }}
  affinity: {{ toJson . }}
  {{- end }}
  {{- include "quorate.spread" . | nindent 2 }}
  {{- if $restores }}
  initContainers:
    - {{ include "quorate.restore" $root | indent 6 | trim }}
  {{- end }}
  containers:
    - name: quorate
      image: {{ include "quorate.image" $root | quote }}
      imagePullPolicy: {{ $values.image.pullPolicy }}
      args: {{ prepend ($own.extraArgs | default list) "serve" | toJson }}
      env:
        - name: QUORATE_NAME
          valueFrom:
            fieldRef: {fieldPath: metadata.name}
        - name: QUORATE_ROLES
          value: {{ join "," $roles }}
        - name: QUORATE_DATA_DIR
          value: /var/lib/quorate
        - name: QUORATE_LISTEN_CLIENT
          value: "{{ $values.listenHost }}:2379"
        - name: QUORATE_LISTEN_PEER
          value: "{{ $values.listenHost }}:2380"
        - name: QUORATE_ADVERTISE_CLIENT
          value: {{ $scheme }}://$(QUORATE_NAME).{{ include "quorate.domain" $root }}:2379
        - name: QUORATE_ADVERTISE_PEER
          value: {{ $scheme }}://$(QUORATE_NAME).{{ include "quorate.domain" $root }}:2380
        - name: {{ if $restores }}MEMBER_PEERS{{ else }}QUORATE_JOIN_OR_BOOTSTRAP{{ end }}
          valueFrom:
            configMapKeyRef: {name: {{ include "quorate.name" $root }}-members, key: peers}
        {{- if $restores }}
        # Only the first server of the list creates an empty cluster, and no pod has this name. The init container
        # cannot prevent that alone: the volumes may be emptied after it has run.
        - name: QUORATE_JOIN_OR_BOOTSTRAP
          value: restore-only.{{ include "quorate.domain" $root }}:2380,$(MEMBER_PEERS)
        {{- end }}
        {{- if $values.secure.enabled }}
        - name: QUORATE_SECURE
          value: "true"
        - name: QUORATE_CA_CERT_FILE
          value: /run/quorate-ca/tls.crt
        - name: QUORATE_CA_KEY_FILE
          value: /run/quorate-ca/tls.key
        - name: QUORATE_TLS_SAN
          value: {{ include "quorate.serviceNames" $root | quote }}
        # For the startup probe and `kubectl exec`.
        - name: QUORATE_CREDENTIALS
          value: /var/lib/quorate/root.pem
        {{- end }}
        {{- with include "quorate.insecure" (list $root $config $extraEnv) }}
        {{- nindent 8 . }}
        {{- end }}
        {{- include "quorate.settings" $config | trim | nindent 8 }}
        {{- with $extraEnv }}
        {{- include "quorate.extraEnv" . | trim | nindent 8 }}
        {{- end }}
      {{- with concat ($values.envFrom | default list) ($own.envFrom | default list) }}
      envFrom: {{ toJson . }}
      {{- end }}
      ports:
        - {name: client, containerPort: 2379}
        - {name: peer, containerPort: 2380}
      # Readiness needs no quorum, so this probe is what holds back rolling updates and evictions: a new pod is not
      # ready until it has caught up. The file lasts as long as the pod, so a restarted container needs no quorum.
      startupProbe:
        {{- if eq $group "session" }}
        httpGet: {path: /livez, port: client, scheme: {{ upper $scheme }}}
        {{- else }}
        exec:
          command:
            - /usr/bin/quorate
            - wait
            - --once=/run/quorate/caught-up
            - --timeout=5s
            {{- if eq $group "voters" }}
            - --voter
            {{- end }}
        {{- end }}
        periodSeconds: 2
        timeoutSeconds: 10
        # A restart does not help a member that waits for the others, or receives a large snapshot.
        failureThreshold: 1000000
      readinessProbe:
        httpGet: {path: /readyz/registry, port: client, scheme: {{ upper $scheme }}}
        periodSeconds: 2
        timeoutSeconds: 5
      livenessProbe:
        httpGet: {path: /livez, port: client, scheme: {{ upper $scheme }}}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      {{- if $values.resize.followReplicas }}
      # After a scale-down, the pod runs until its member is removed. Any other stop is not delayed.
      lifecycle:
        preStop:
          exec:
            command:
              - /usr/bin/quorate
              {{- include "quorate.syncMembers" $root | nindent 14 }}
              - --endpoints=127.0.0.1:2379,{{ include "quorate.name" $root }}-0.{{ include "quorate.domain" $root }}:2379
              - --pre-stop
      {{- end }}
      resources: {{ toJson $own.resources }}
      securityContext: {{ toJson $values.securityContext }}
      terminationMessagePolicy: FallbackToLogsOnError
      volumeMounts:
        {{- include "quorate.memberMounts" $root | nindent 8 }}
  volumes:
    - name: run
      emptyDir: {}
    {{- if and $restores $values.restore.identitySecret }}
    # Optional, so that the private key can be deleted after the restore.
    - name: restore-identity
      secret: {secretName: {{ quote $values.restore.identitySecret }}, optional: true, defaultMode: 288} # 0440
    {{- end }}
    {{- range $values.extraVolumes }}
    - {{ toJson . }}
    {{- end }}
    {{- if $values.secure.enabled }}
    - {{ include "quorate.caVolume" $root | indent 6 | trim }}
    {{- end }}
{{- end -}}
