{{- include "simian-army.values" . -}}
{{- if .Values.gameDays.enabled }}
{{- if not (dig "game_day_objects" "monkeys" list .Values.config) }}
{{- fail "gameDays.enabled needs config.game_day_objects.monkeys: the names of the monkeys that a GameDay may use" }}
{{- end }}
{{- $made := .Files.Get "files/gamedays.json" | fromJson }}
{{- if and .Values.gameDays.crd (not (include "simian-army.crdOwner" .)) }}
{{- /* Deleting the CRD would delete every team's objects. */}}
{{- $notes := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" }}
apiVersion: {{ $made.definition.apiVersion }}
kind: {{ $made.definition.kind }}
metadata:
  name: {{ $made.definition.metadata.name | quote }}
  {{- include "simian-army.about" (dict "root" . "annotations" $notes) | nindent 2 }}
spec:
  {{- toYaml $made.definition.spec | nindent 2 }}
{{- end }}
{{- range $role, $rules := ternary $made.roles dict .Values.rights.create }}
{{- $labels := dict }}
{{- if $.Values.gameDays.aggregate }}{{- $_ := set $labels (printf "rbac.authorization.k8s.io/aggregate-to-%s" $role) "true" }}{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ printf "%s-%s-gamedays-%s" $.Release.Namespace (include "simian-army.fullname" $) $role | quote }}
  {{- include "simian-army.about" (dict "root" $ "labels" $labels) | nindent 2 }}
rules:
  {{- toYaml $rules | nindent 2 }}
{{- end }}
{{- end }}
