{{/* Names and labels. */}}
{{- define "simian-army.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 40 | trimSuffix "-" -}}
{{- end -}}

{{- define "simian-army.fullname" -}}
{{- $name := include "simian-army.name" . -}}
{{- $full := ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) -}}
{{- default $full .Values.fullnameOverride | trunc 50 | trimSuffix "-" -}}
{{- end -}}

{{- define "simian-army.agent" -}}
{{- default (printf "%s-agent" (include "simian-army.fullname" .)) .Values.serviceAccounts.agent.name -}}
{{- end -}}

{{- define "simian-army.watchdog" -}}
{{- default (printf "%s-watchdog" (include "simian-army.fullname" .)) .Values.serviceAccounts.watchdog.name -}}
{{- end -}}

{{- define "simian-army.leaver" -}}
{{- printf "%s-leaver" (include "simian-army.fullname" .) -}}
{{- end -}}

{{- define "simian-army.secret" -}}
{{- default (printf "%s-key" (include "simian-army.fullname" .)) .Values.key.existingSecret -}}
{{- end -}}

{{- define "simian-army.records" -}}
{{- printf "%s-%s" .Release.Namespace (include "simian-army.fullname" .) | trunc 55 | trimSuffix "-" }}-records
{{- end -}}

{{/* The guards recognise our own pods by the first of these labels. */}}
{{- define "simian-army.selector" -}}
app.kubernetes.io/name: simian-army
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* An object's labels and annotations. Takes root, and optionally component, labels and annotations. */}}
{{- define "simian-army.about" -}}
{{- $root := .root -}}
{{- $labels := include "simian-army.selector" $root | fromYaml -}}
{{- $_ := set $labels "app.kubernetes.io/version" $root.Chart.AppVersion -}}
{{- $_ := set $labels "app.kubernetes.io/managed-by" $root.Release.Service -}}
{{- $_ := set $labels "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_") -}}
{{- if .component -}}{{- $_ := set $labels "app.kubernetes.io/component" .component -}}{{- end -}}
labels:
  {{- merge $labels (.labels | default dict) $root.Values.commonLabels | toYaml | nindent 2 }}
{{- with merge dict (.annotations | default dict) $root.Values.commonAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* Whether the watchdog generates the fleet key. */}}
{{- define "simian-army.makesKey" -}}
{{- if not (or .Values.key.existingSecret .Values.key.value) -}}true{{- end -}}
{{- end -}}

{{/* Whether the chart creates the namespace for the records. */}}
{{- define "simian-army.ownsRecords" -}}
{{- if eq (include "simian-army.records" .) (dig "watchdog" "namespace" "" .Values.config) -}}true{{- end -}}
{{- end -}}

{{/* The owner of the GameDay CRD, unless it is this release. Helm would refuse to adopt it. */}}
{{- define "simian-army.crdOwner" -}}
{{- $name := (.Files.Get "files/gamedays.json" | fromJson).definition.metadata.name -}}
{{- with lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" $name -}}
  {{- $notes := .metadata.annotations | default dict -}}
  {{- $owner := printf "%s/%s" (get $notes "meta.helm.sh/release-namespace") (get $notes "meta.helm.sh/release-name") -}}
  {{- if eq $owner "/" -}}a tool other than Helm
  {{- else if ne $owner (printf "%s/%s" $.Release.Namespace $.Release.Name) -}}the release {{ $owner }}{{- end -}}
{{- end -}}
{{- end -}}
