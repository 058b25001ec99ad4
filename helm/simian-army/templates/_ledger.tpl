{{/*
Where the ledger is: postgresql, claim (given), volume (a claim of the chart), or pod: for dry runs in a cluster without a default
StorageClass. Only Helm sees the cluster; for `helm template` and Argo CD it is a volume.
*/}}
{{- define "simian-army.ledger" -}}
{{- $ledger := .Values.ledger -}}
{{- if $ledger.url -}}postgresql
{{- else if $ledger.existingClaim -}}claim
{{- else if or $ledger.storageClass $ledger.volumeName (include "simian-army.claimExists" .) (not (include "simian-army.noStorage" .)) -}}volume
{{- else if (include "simian-army.dryRun" .) -}}pod
{{- else -}}
{{- fail "live faults require a persistent ledger, but this cluster has no default StorageClass: set ledger.storageClass, ledger.existingClaim or ledger.url" -}}
{{- end -}}
{{- end -}}

{{/* Whether the generated key outlives the release, because its ledger does. */}}
{{- define "simian-army.keepsKey" -}}
{{- if and (include "simian-army.makesKey" .) (or .Values.ledger.keep .Values.ledger.url .Values.ledger.existingClaim) -}}true{{- end -}}
{{- end -}}

{{- define "simian-army.dryRun" -}}
{{- if dig "dry_run" true .Values.config -}}true{{- end -}}
{{- end -}}

{{- define "simian-army.claimExists" -}}
{{- if lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "%s-ledger" (include "simian-army.fullname" .)) -}}true{{- end -}}
{{- end -}}

{{/* A user who cannot create Roles probably cannot list StorageClasses either, so assume that a default exists. */}}
{{- define "simian-army.noStorage" -}}
{{- if and .Values.rights.create (lookup "v1" "Namespace" "" "kube-system") -}}
  {{- $default := false -}}
  {{- range (lookup "storage.k8s.io/v1" "StorageClass" "" "").items -}}
    {{- if eq (dig "metadata" "annotations" "storageclass.kubernetes.io/is-default-class" "" .) "true" -}}{{- $default = true -}}{{- end -}}
  {{- end -}}
  {{- if not $default -}}true{{- end -}}
{{- end -}}
{{- end -}}
