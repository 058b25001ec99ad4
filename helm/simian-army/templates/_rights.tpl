{{/*
The permissions that `simian rbac` prints for the same configuration, from the same table (files/rights.json, which a test
compares with the program's own). Each is a key "scope|group|resource|name|verb"; an empty scope is the whole cluster.
*/}}

{{/* The configured namespaces, as {"known": true, "names": [...]}. `known` is false if they are selected with wildcards. */}}
{{- define "simian-army.exact" -}}
{{- $patterns := dig "platforms" "kubernetes" "namespaces" (list "*") .Values.config -}}
{{- $names := dict -}}{{- $exclusions := list -}}{{- $hasWildcard := false -}}
{{- range $patterns -}}
  {{- if hasPrefix "!" . -}}
    {{- $glob := trimPrefix "!" . | replace "." "\\." | replace "*" ".*" | replace "?" "." | replace "[!" "[^" -}}
    {{- $exclusions = append $exclusions (printf "^%s$" $glob) -}}
  {{- else if regexMatch "[*?\\[]" . -}}
    {{- $hasWildcard = true -}}
  {{- else -}}
    {{- $_ := set $names . true -}}
  {{- end -}}
{{- end -}}
{{- range $name := keys $names -}}
  {{- range $exclusions -}}{{- if regexMatch . $name -}}{{- $_ := unset $names $name -}}{{- end -}}{{- end -}}
{{- end -}}
{{- $hasInclusion := false -}}
{{- range $patterns -}}{{- if not (hasPrefix "!" .) -}}{{- $hasInclusion = true -}}{{- end -}}{{- end -}}
{{- dict "known" (and $hasInclusion (not $hasWildcard)) "names" (keys $names | sortAlpha) | toJson -}}
{{- end -}}

{{/* The Kubernetes faults in config.monkeys and rights.faults, as {"names": [...]}. Each condition in $table.rules is also a key, which is true if a configured conformity rule needs it. */}}
{{- define "simian-army.faults" -}}
{{- $table := .Files.Get "files/rights.json" | fromJson -}}
{{- $faultNames := dict -}}
{{- $config := deepCopy .Values.config -}}{{- include "simian-army.restoreOn" $config -}}
{{- $rules := dig "safety" "conformity" list $config | default list -}}
{{- range $monkey := $config.monkeys -}}
  {{- if eq $monkey.on "kubernetes" -}}
    {{- $with := $monkey.with | default dict -}}
    {{- $faults := get $table.monkeys $monkey.use | default list -}}
    {{- if $with.fault -}}{{- $faults = list $with.fault -}}{{- end -}}
    {{- if $with.faults -}}
      {{- $faults = list -}}
      {{- range $with.faults -}}{{- $faults = append $faults .fault -}}{{- end -}}
    {{- end -}}
    {{- range $faults -}}{{- $_ := set $faultNames . true -}}{{- end -}}
    {{- if $monkey.restart_callers -}}{{- $_ := set $faultNames "pod-evict" true -}}{{- end -}}
    {{- if eq $monkey.use "conformity" -}}
      {{- if $with.rules -}}{{- $rules = concat $rules $with.rules -}}
      {{- else -}}{{- range $table.rules -}}{{- $rules = concat $rules . -}}{{- end -}}{{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- range .Values.rights.faults -}}{{- $_ := set $faultNames . true -}}{{- end -}}
{{- $result := dict "names" (keys $faultNames | sortAlpha) -}}
{{- range $condition, $names := $table.rules -}}
  {{- $_ := set $result $condition false -}}
  {{- range $names -}}{{- if has . $rules -}}{{- $_ := set $result $condition true -}}{{- end -}}{{- end -}}
{{- end -}}
{{- $result | toJson -}}
{{- end -}}

{{/* One account's permissions. Takes root and who (agent, watchdog or leaver). */}}
{{- define "simian-army.permissions" -}}
{{- $root := .root -}}{{- $component := .who -}}
{{- $values := $root.Values -}}{{- $config := $values.config -}}
{{- $table := $root.Files.Get "files/rights.json" | fromJson -}}
{{- $namespaces := include "simian-army.exact" $root | fromJson -}}
{{- $configured := include "simian-army.faults" $root | fromJson -}}
{{- $crossesNamespaces := false -}}{{- $stopsPods := false -}}{{- $stopsPodsAnywhere := not $namespaces.known -}}
{{- $faultRules := list -}}
{{- range $name := $configured.names -}}
  {{- $fault := get $table.faults $name -}}
  {{- if $fault -}}
    {{- if $fault.reaches -}}{{- $crossesNamespaces = true -}}{{- end -}}
    {{- if $fault.harms -}}{{- $stopsPods = true -}}{{- end -}}
    {{- if and $fault.reaches $fault.harms -}}{{- $stopsPodsAnywhere = true -}}{{- end -}}
    {{- $faultRules = concat $faultRules (get $fault $component) -}}
  {{- else if not (or $values.rights.more.agent $root.past) -}}
    {{- fail (printf "the chart does not know which permissions the fault %s needs: add its rules to rights.more.agent (and watchdog and leaver), or remove it from config.monkeys and rights.faults" $name) -}}
  {{- end -}}
{{- end -}}
{{- $isClusterWide := or $crossesNamespaces (not $namespaces.known) (dig "platforms" "kubernetes" "read_all_namespaces" false $config) -}}
{{- $probesNodePressure := false -}}
{{- range dig "safety" "probes" list $config -}}{{- if .node_pressure -}}{{- $probesNodePressure = true -}}{{- end -}}{{- end -}}
{{- $conditions := dict "" true "wide" $isClusterWide "pressure" $probesNodePressure "rollback" (dig "immune" "rollback" false $config) "reports" (dig "observe" "policy_reports" false $config) "policies" (gt (len (dig "safety" "policies" list $config)) 0) -}}
{{- range keys $table.rules -}}{{- $_ := set $conditions . (get $configured .) -}}{{- end -}}
{{- $_ := set $conditions "rollouts" (not (empty (dig "immune" "after_rollout" "" $config))) -}}
{{- range $config.monkeys -}}
  {{- if has "rollout" (dig "kinds" list (.select | default dict) | toStrings) -}}{{- $_ := set $conditions "selectsRollouts" true -}}{{- end -}}
{{- end -}}
{{- $_ := set $conditions "references" $conditions.rollback -}}
{{- $_ := set $conditions "summaries" (dig "observe" "summaries" false $config) -}}
{{- $_ := set $conditions "gameDays" $values.gameDays.enabled -}}
{{- $_ := set $conditions "restricted" $values.operators.restricted -}}
{{- $_ := set $conditions "createsHalt" (eq (dig "halt" "fallback" (ternary "configmap" "file" (not (empty $values.ledger.url))) $config) "configmap") -}}
{{- $revisions := $conditions.rollouts -}}
{{- range $config.monkeys -}}{{- if dig "schedule" "after" "" . -}}{{- $revisions = true -}}{{- end -}}{{- end -}}
{{- $_ := set $conditions "revisions" $revisions -}}
{{- $_ := set $conditions "pdb" (and $stopsPods (dig "safety" "quorum" "pdb" true $config)) -}}
{{- $_ := set $conditions "hpa" (and $stopsPods (dig "safety" "quorum" "hpa" true $config)) -}}
{{- $_ := set $conditions "limits" (and $configured.limits (dig "safety" "quorum" "hpa" true $config)) -}}
{{- $_ := set $conditions "webhooks" (and (dig "safety" "protect_webhooks" true $config) (gt (len $configured.names) 0)) -}}
{{- $_ := set $conditions "callers" (gt (len $configured.names) 0) -}}
{{- $counters := default dict $config.counters -}}
{{- $discoversRoutes := and $counters (not $counters.requests) (or (not $counters.preset) (contains "envoy-gateway" (toJson $counters.preset))) -}}
{{- $selectsRoutes := regexMatch "[$][{]?route" (toJson (pick $counters "requests" "errors" "unrouted")) -}}
{{- $_ := set $conditions "routes" (and $conditions.callers (or $discoversRoutes $selectsRoutes)) -}}
{{- $_ := set $conditions "causes" $conditions.callers -}}
{{- $_ := set $conditions "endpoints" (or $conditions.callers $conditions.served) -}}
{{- $_ := set $conditions "configMaps" (and $conditions.callers (dig "platforms" "kubernetes" "search_configmaps" false $config)) -}}
{{- $releaseScope := list $root.Release.Namespace -}}
{{- $managedScopes := ternary $namespaces.names (list "") $namespaces.known -}}
{{- $scopesByName := dict "near" $managedScopes "around" (ternary (list "") $managedScopes $isClusterWide) "stopped" (ternary (list "") $managedScopes $stopsPodsAnywhere) "cluster" (list "") "home" $releaseScope -}}
{{- $_ := set $scopesByName "lease" (list (default $root.Release.Namespace (dig "leader" "namespace" "" $config))) -}}
{{- $_ := set $scopesByName "halt" (list (default $root.Release.Namespace (dig "halt" "namespace" "" $config))) -}}
{{- /* An installed configuration may name the namespace of its records under `undertaker`. */ -}}
{{- $_ := set $scopesByName "records" (list (default $root.Release.Namespace (dig "watchdog" "namespace" (dig "undertaker" "namespace" "" $config) $config))) -}}
{{- /* An earlier configuration's injector namespace is deleted with its setting, and can have no Role. */ -}}
{{- $injector := (dig "platforms" "kubernetes" "injector" dict $config | default dict).namespace -}}
{{- $_ := set $scopesByName "injector" (ternary (compact (list $injector)) list (not $root.past)) -}}
{{- $fullname := include "simian-army.fullname" $root -}}
{{- $names := dict "" (list "") "namespaces" (ternary (list "") $namespaces.names $isClusterWide) "root" (ternary (list "") (list "kube-system") $isClusterWide) -}}
{{- $_ := set $names "lease" (list (printf "simian-army-%s" $config.fleet)) -}}
{{- $_ := set $names "halt" (list (dig "halt" "configmap" "simian-army-halt" $config)) -}}
{{- $_ := set $names "policyCheck" (list "policy-check") -}}
{{- $_ := set $names "autoscaler" (list "cluster-autoscaler-status") -}}
{{- $_ := set $names "summary" (list (printf "simian-army-summary-%s" $config.fleet)) -}}
{{- $_ := set $names "deployments" (list (printf "%s-agent" $fullname) (printf "%s-watchdog" $fullname)) -}}
{{- $rows := $table.rows -}}
{{- range $values.rights.owners -}}
  {{- $rows = append $rows (dict "who" (list "agent" "leaver") "where" "around" "group" .group "resources" (list .resource) "verbs" (list "get" "list") "when" "" "names" "") -}}
  {{- $rows = append $rows (dict "who" (list "agent") "where" "around" "group" .group "resources" (list (printf "%s/scale" .resource)) "verbs" (list "get") "when" "" "names" "") -}}
{{- end -}}
{{- $allowsExec := dig "platforms" "kubernetes" "exec" false $config -}}
{{- range $faultRules -}}
  {{- if or $allowsExec (not (has .resource (list "pods/exec" "pods/ephemeralcontainers"))) -}}
  {{- $rows = append $rows (dict "who" (list $component) "where" .where "group" .group "resources" (list .resource) "verbs" (list .verb) "when" "" "names" "") -}}
  {{- end -}}
{{- end -}}
{{- $permissions := dict -}}
{{- range $row := $rows -}}
  {{- if and (has $component $row.who) (get $conditions $row.when) -}}
    {{- range $scope := get $scopesByName $row.where -}}
      {{- range $name := get $names $row.names -}}
        {{- range $resource := $row.resources -}}
          {{- range $verb := $row.verbs -}}
            {{- $_ := set $permissions (join "|" (list $scope $row.group $resource $name $verb)) true -}}
          {{- end -}}
        {{- end -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- range $permission := keys $permissions -}}
  {{- $clusterWide := printf "|%s" (join "|" (rest (splitList "|" $permission))) -}}
  {{- if and (ne $permission $clusterWide) (hasKey $permissions $clusterWide) -}}{{- $_ := unset $permissions $permission -}}{{- end -}}
{{- end -}}
{{- dict "permissions" (keys $permissions | sortAlpha) | toJson -}}
{{- end -}}

{{/*
The permissions needed to revert faults from the previous configuration, because its pods stop only after their Roles have
changed. `gone` lists its namespaces that have been deleted, which get no Role. Empty under `helm template`, which has no cluster.
*/}}
{{- define "simian-army.past" -}}
{{- $root := .root -}}{{- $permissions := list -}}{{- $deletedNamespaces := list -}}
{{- $installedConfig := lookup "v1" "ConfigMap" $root.Release.Namespace (printf "%s-config" (include "simian-army.fullname" $root)) -}}
{{- if $installedConfig -}}
  {{- $values := set (deepCopy $root.Values) "config" (get $installedConfig.data "simian.yaml" | fromYaml) -}}
  {{- $previousRoot := dict "past" true "Values" $values "Files" $root.Files "Release" $root.Release "Chart" $root.Chart -}}
  {{- $component := ternary "watchdog" .who (eq .who "agent") -}}
  {{- range (include "simian-army.permissions" (dict "root" $previousRoot "who" $component) | fromJson).permissions -}}
    {{- $scope := splitList "|" . | first -}}
    {{- if or (not $scope) (lookup "v1" "Namespace" "" $scope) -}}{{- $permissions = append $permissions . -}}{{- end -}}
  {{- end -}}
  {{- range (include "simian-army.exact" $previousRoot | fromJson).names -}}
    {{- if not (lookup "v1" "Namespace" "" .) -}}{{- $deletedNamespaces = append $deletedNamespaces . -}}{{- end -}}
  {{- end -}}
{{- end -}}
{{- dict "permissions" $permissions "gone" $deletedNamespaces | toJson -}}
{{- end -}}

{{/* Roles and bindings of one account. Takes root, who, account and annotations (a hook's, or none). */}}
{{- define "simian-army.roles" -}}
{{- $root := .root -}}{{- $account := .account -}}{{- $annotations := .annotations -}}
{{- $permissions := (include "simian-army.permissions" . | fromJson).permissions -}}
{{- $previous := include "simian-army.past" . | fromJson -}}
{{- $permissions = concat $permissions $previous.permissions | uniq | sortAlpha -}}
{{- $scopes := dict -}}
{{- range $permission := $permissions -}}
  {{- $fields := splitList "|" $permission -}}
  {{- $key := join "|" (list (index $fields 1) (index $fields 2) (index $fields 3)) -}}
  {{- $rules := get $scopes (index $fields 0) | default dict -}}
  {{- $_ := set $rules $key (append (get $rules $key | default list) (index $fields 4)) -}}
  {{- $_ := set $scopes (index $fields 0) $rules -}}
{{- end -}}
{{- range $previous.gone -}}{{- $_ := unset $scopes . -}}{{- end -}}
{{- $extraRules := get $root.Values.rights.more .who -}}
{{- if and $extraRules (not (hasKey $scopes "")) -}}{{- $_ := set $scopes "" dict -}}{{- end -}}
{{- range $scope := keys $scopes | sortAlpha }}
{{- $rules := get $scopes $scope }}
{{- $kind := ternary "Role" "ClusterRole" (ne $scope "") }}
{{- $name := ternary $account (printf "%s-%s" $root.Release.Namespace $account) (ne $scope "") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  name: {{ $name | quote }}
  {{- if $scope }}
  namespace: {{ $scope | quote }}
  {{- end }}
  {{- include "simian-army.about" (dict "root" $root "annotations" $annotations) | nindent 2 }}
rules:
  {{- range $key := keys $rules | sortAlpha }}
  {{- $fields := splitList "|" $key }}
  - apiGroups: [{{ index $fields 0 | quote }}]
    resources: [{{ index $fields 1 | quote }}]
    {{- if index $fields 2 }}
    resourceNames: [{{ index $fields 2 | quote }}]
    {{- end }}
    verbs: {{ get $rules $key | toJson }}
  {{- end }}
  {{- if and (not $scope) $extraRules }}
  {{- toYaml $extraRules | nindent 2 }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ $name | quote }}
  {{- if $scope }}
  namespace: {{ $scope | quote }}
  {{- end }}
  {{- include "simian-army.about" (dict "root" $root "annotations" $annotations) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: {{ $name | quote }}
subjects:
  - kind: ServiceAccount
    name: {{ $account | quote }}
    namespace: {{ $root.Release.Namespace | quote }}
{{- end }}
{{- end -}}
