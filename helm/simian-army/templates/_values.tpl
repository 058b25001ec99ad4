{{/* Completes .Values in place; every template includes this first. `--reuse-values` omits keys that are new in values.yaml. */}}
{{- define "simian-army.values" -}}
{{- $defaults := .Files.Get "files/defaults.json" | fromJson -}}
{{- range $key, $default := $defaults -}}
  {{- if not (hasKey $.Values $key) -}}{{- $_ := set $.Values $key $default -}}{{- end -}}
{{- end -}}
{{- if not (hasKey .Values.gameDays "crd") -}}{{- $_ := set .Values.gameDays "crd" $defaults.gameDays.crd -}}{{- end -}}
{{- $config := .Values.config -}}
{{- include "simian-army.refuseRenamed" . -}}
{{- if not $config.fleet -}}
  {{- $_ := set $config "fleet" (regexReplaceAll "[^a-z0-9-]+" .Release.Name "-" | trunc 40 | trimSuffix "-") -}}
{{- end -}}
{{- if and (include "simian-army.isScraped" .) (not (dig "observe" "listen" "" $config)) -}}
  {{- $_ := set $config "observe" (merge (dict "listen" "[::]:9105") ($config.observe | default dict)) -}}
{{- end -}}
{{- if and (or $config.comparisons $config.serve) (not (hasKey ($config.serve | default dict) "listen")) -}}
  {{- $_ := set $config "serve" (merge (dict "listen" "[::]:9106") ($config.serve | default dict)) -}}
{{- end -}}
{{- if not (hasKey ($config.console | default dict) "listen") -}}
  {{- $_ := set $config "console" (merge (dict "listen" "127.0.0.1:9107") ($config.console | default dict)) -}}
{{- end -}}
{{- if and $config.console.listen (not (regexMatch "^(127\\.[0-9.]+|localhost|\\[::1\\]):[1-9][0-9]*$" $config.console.listen)) -}}
  {{- fail "config.console.listen needs a loopback address and a fixed port, such as 127.0.0.1:9107, because the console does not encrypt its traffic. Use kubectl simian console to reach it" -}}
{{- end -}}
{{- if and .Values.rights.create (not (or $config.watchdog (include "simian-army.recordsAtHome" .))) -}}
  {{- $_ := set $config "watchdog" (dict "namespace" (include "simian-army.records" .)) -}}
{{- end -}}
{{- end -}}

{{/* A release installed with an earlier chart keeps its records in the release namespace, because an active fault's record may be there. */}}
{{- define "simian-army.recordsAtHome" -}}
{{- $before := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-config" (include "simian-army.fullname" .)) -}}
{{- if $before -}}
  {{- $config := get $before.data "simian.yaml" | fromYaml -}}
  {{- if not (dig "watchdog" "namespace" (dig "undertaker" "namespace" "" $config) $config) -}}true{{- end -}}
{{- end -}}
{{- end -}}

{{/* Ignoring one of these keys could make a fault real, or hide one. The schema accepts them, because its errors cannot name their successors. */}}
{{- define "simian-army.refuseRenamed" -}}
{{- $sections := dict "" .Values "config." .Values.config "rights.more." .Values.rights.more "serviceAccounts." .Values.serviceAccounts -}}
{{- range $index, $monkey := .Values.config.monkeys -}}
  {{- $_ := set $sections (printf "config.monkeys[%d]." $index) $monkey -}}
{{- end -}}
{{- range $path, $section := $sections -}}
  {{- range $old, $new := dict "leashed" "dry_run" "undertaker" "watchdog" -}}
    {{- if hasKey $section $old -}}
      {{- fail (printf "rename %[1]s%[2]s to %[1]s%[3]s, and pass all your values with -f instead of reusing the release's" $path $old $new) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}
