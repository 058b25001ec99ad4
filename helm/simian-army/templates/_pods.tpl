{{/* Helm parses the key `on` as the boolean true. Restore it in the given copy of the configuration. */}}
{{- define "simian-army.restoreOn" -}}
{{- range $one := concat (.monkeys | default list) (.notices | default list) -}}
  {{- if hasKey $one "true" -}}
    {{- $_ := set $one "on" (get $one "true") -}}{{- $_ := unset $one "true" -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* simian.yaml as the agent reads it. */}}
{{- define "simian-army.config" -}}
{{- $written := dict "key" "${env:SIMIAN_KEY}" "ledger" (default "sqlite:////var/lib/simian-army/simian.db" .Values.ledger.url) -}}
{{- range $number, $earlier := .Values.key.earlier -}}
  {{- $_ := set $written "earlier_keys" (append ($written.earlier_keys | default list) (printf "${env:SIMIAN_EARLIER_KEY_%d}" $number)) -}}
{{- end -}}
{{- $config := deepCopy .Values.config | mustMerge $written -}}
{{- include "simian-army.restoreOn" $config -}}
{{- $namedProbes := pick ($config.game_day_objects | default dict) "probes" -}}
{{- if not .Values.gameDays.enabled -}}{{- $_ := unset $config "game_day_objects" -}}{{- end -}}
{{- if .Values.operators.restricted -}}
  {{- $_ := set $config "operators" (dict "restricted" true) -}}
  {{- if and $namedProbes (not .Values.gameDays.enabled) -}}{{- $_ := set $config "game_day_objects" $namedProbes -}}{{- end -}}
{{- end -}}
{{- $halt := deepCopy (default dict $config.halt) -}}
{{- if not $halt.file -}}{{- $_ := set $halt "file" "/var/lib/simian-army/simian.halt" -}}{{- end -}}
{{- if and .Values.ledger.url (not $halt.fallback) -}}{{- $_ := set $halt "fallback" "configmap" -}}{{- end -}}
{{- $_ := set $config "halt" $halt -}}
{{- $kubernetes := dig "platforms" "kubernetes" dict $config -}}
{{- if $kubernetes -}}
  {{- include "simian-army.setFaultImages" (dict "root" . "config" $config) -}}
  {{- range $key, $texts := dict "labels" .Values.commonLabels "annotations" .Values.commonAnnotations -}}
    {{- if $texts -}}{{- $_ := set $kubernetes $key (merge dict (get $kubernetes $key | default dict) $texts) -}}{{- end -}}
  {{- end -}}
{{- end -}}
{{- toYaml $config -}}
{{- end -}}

{{/* The configuration for the watchdog and the pre-delete Job. It omits the ledger, probes and notifications, and so their secrets. */}}
{{- define "simian-army.revertConfig" -}}
{{- $config := include "simian-army.config" . | fromYaml -}}
{{- $left := pick $config "fleet" "key" "dry_run" "platforms" "leader" "halt" "watchdog" -}}
{{- $monkeys := list -}}
{{- range $config.monkeys -}}{{- $monkeys = append $monkeys (pick . "name" "use" "on" "schedule" "with") -}}{{- end -}}
{{- $_ := set $left "monkeys" $monkeys -}}
{{- with pick ($config.observe | default dict) "policy_reports" "summaries" -}}{{- $_ := set $left "observe" . -}}{{- end -}}
{{- with $config.game_day_objects -}}{{- $_ := set $left "game_day_objects" (pick . "monkeys") -}}{{- end -}}
{{- toYaml $left -}}
{{- end -}}

{{/*
A digest of the settings that the agents of a fleet must share. If it changes, old and new agents could both lead, or
miss each other's halts, so an upgrade must stop the old ones first.
*/}}
{{- define "simian-army.identity" -}}
{{- $config := .Values.config -}}
{{- $election := list $config.leader (dig "platforms" "kubernetes" "context" "" $config) -}}
{{- $shared := list $config.fleet .Values.key .Values.ledger.url $election -}}
{{- range .Values.env -}}
  {{- if contains (printf "${env:%s}" .name) (toJson $shared) -}}{{- $shared = append $shared . -}}{{- end -}}
{{- end -}}
{{- with .Values.key.existingSecret -}}
  {{- $shared = append $shared (dig "data" $.Values.key.secretKey "" (lookup "v1" "Secret" $.Release.Namespace .)) -}}
{{- end -}}
{{- toJson $shared | sha256sum -}}
{{- end -}}

{{/* OpenShift assigns IDs from the namespace's range if the pod requests none. */}}
{{- define "simian-army.podSecurity" -}}
runAsNonRoot: true
{{- $openshift := .Capabilities.APIVersions.Has "security.openshift.io/v1" }}
{{- range $key, $id := .Values.securityContext }}
{{- if not (and $openshift (eq (int $id) 65532)) }}
{{ $key }}: {{ int $id }}
{{- end }}
{{- end }}
seccompProfile:
  type: RuntimeDefault
{{- end -}}

{{/* The fields of every container. Takes root and resources. */}}
{{- define "simian-army.program" -}}
image: {{ include "simian-army.image" .root | quote }}
imagePullPolicy: {{ .root.Values.image.pullPolicy }}
command: [simian]
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  runAsNonRoot: true
  capabilities:
    drop: [ALL]
{{- with .resources }}
resources:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* Those fields, and the environment of the fleet's containers. Also takes config, the text that the container reads. */}}
{{- define "simian-army.container" -}}
{{ include "simian-army.program" . }}
env:
  - name: SIMIAN_KEY
    valueFrom:
      secretKeyRef:
        name: {{ include "simian-army.secret" .root | quote }}
        key: {{ .root.Values.key.secretKey | quote }}
        {{- if .withoutKey }}
        optional: true
        {{- end }}
  {{- if contains "${env:SIMIAN_EARLIER_KEY_0}" .config }}
  {{- range $number, $earlier := .root.Values.key.earlier }}
  - name: SIMIAN_EARLIER_KEY_{{ $number }}
    valueFrom:
      secretKeyRef:
        name: {{ $earlier.existingSecret | default (printf "%s-earlier-keys" (include "simian-army.fullname" $.root)) | quote }}
        key: {{ ternary (printf "key-%d" $number) ($earlier.secretKey | default "key") (hasKey $earlier "value") | quote }}
  {{- end }}
  {{- end }}
  - name: SIMIAN_NAMESPACE
    valueFrom:
      fieldRef:
        fieldPath: metadata.namespace
  - name: SIMIAN_POD_UID
    valueFrom:
      fieldRef:
        fieldPath: metadata.uid
  - name: SIMIAN_NODE
    valueFrom:
      fieldRef:
        fieldPath: spec.nodeName
  - name: HOME
    value: /tmp
  {{- with .healthDir }}
  - name: SIMIAN_HEALTH_DIR
    value: {{ . }}
  {{- end }}
  {{- /* Variables that the configuration refers to go only to the pods that read them; others, such as HTTPS_PROXY, go to all. */}}
  {{- $whole := include "simian-army.config" .root }}
  {{- range .root.Values.env }}
  {{- $reference := printf "${env:%s}" .name }}
  {{- if or (contains $reference $.config) (not (contains $reference $whole)) }}
  - {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
{{- end -}}

{{/* Common pod fields. Takes root, values (the agent's or the watchdog's), account (if it needs one), and apart, which adds anti-affinity. */}}
{{- define "simian-army.pod" -}}
enableServiceLinks: false
automountServiceAccountToken: {{ not (empty .account) }}
{{- with .account }}
serviceAccountName: {{ . | quote }}
{{- end }}
{{- with include "simian-army.pullSecrets" (dict "root" .root "secrets" .root.Values.imagePullSecrets) | fromJsonArray }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . | quote }}
  {{- end }}
{{- end }}
securityContext:
  {{- include "simian-army.podSecurity" .root | nindent 2 }}
{{- with .values.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- with .values.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .values.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- if .values.affinity }}
affinity:
  {{- toYaml .values.affinity | nindent 2 }}
{{- else if .apart }}
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              {{- include "simian-army.selector" .root | nindent 14 }}
{{- end }}
{{- end -}}

{{/* The mounts and volumes that all pods have. */}}
{{- define "simian-army.mounts" -}}
- name: tmp
  mountPath: /tmp
{{- with .Values.volumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- define "simian-army.volumes" -}}
- name: config
  configMap:
    name: {{ printf "%s-config" (include "simian-army.fullname" .) | quote }}
- name: tmp
  emptyDir:
    sizeLimit: 64Mi
{{- with .Values.volumes }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* The metrics port; empty unless other pods can reach it. */}}
{{- define "simian-army.port" -}}
{{- include "simian-army.openPort" (dig "observe" "listen" "" .Values.config) -}}
{{- end -}}

{{/* The port of the API that rollout tools call; empty unless other pods can reach it. */}}
{{- define "simian-army.apiPort" -}}
{{- include "simian-army.openPort" (dig "serve" "listen" "" .Values.config) -}}
{{- end -}}

{{- define "simian-army.openPort" -}}
{{- if and . (not (regexMatch "^(127\\.|localhost|\\[::1\\])" .)) -}}{{- regexFind "[0-9]+$" . -}}{{- end -}}
{{- end -}}

{{/* Whether the chart configures Prometheus to scrape the agents. */}}
{{- define "simian-army.isScraped" -}}
{{- if or .Values.monitoring.podMonitor.enabled .Values.monitoring.serviceMonitor.enabled -}}true{{- end -}}
{{- end -}}

{{/* The name and key of the Secret that holds config.observe.token; empty if the token is not in a Secret. */}}
{{- define "simian-army.tokenSecret" -}}
{{- $token := dig "observe" "token" "" .Values.config -}}
{{- range .Values.env -}}
  {{- $secret := dig "valueFrom" "secretKeyRef" dict . -}}
  {{- if and $secret (eq $token (printf "${env:%s}" .name)) -}}{{- pick $secret "name" "key" | toYaml -}}{{- end -}}
{{- end -}}
{{- end -}}
