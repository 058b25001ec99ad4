{{- include "simian-army.values" . -}}
{{- /* Any user who may read the fleet key is an administrator. All other users may exec only a restricted session, under their own name. */}}
{{- if .Values.operators.restricted }}
{{- if semverCompare "<1.30-0" .Capabilities.KubeVersion.Version }}
{{- fail "operators.restricted needs ValidatingAdmissionPolicy (Kubernetes 1.30 or later): upgrade the cluster, or remove the setting" }}
{{- end }}
{{- if not (kindIs "slice" (dig "safety" "by_hand" "faults" nil .Values.config)) }}
{{- fail "operators.restricted needs config.safety.by_hand.faults: list the faults that people may inject, such as [pod-evict]" }}
{{- end }}
{{- $fullname := include "simian-army.fullname" . }}
{{- $name := printf "%s-%s-operators" .Release.Namespace $fullname }}
{{- /* The plug-in and the agent recognise the policy's denials by this code; see simian_army/core/model/restricted_operators.py. */}}
{{- $code := "simian-army/operators-restricted" }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name | quote }}
  {{- include "simian-army.about" (dict "root" .) | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CONNECT], resources: [pods/exec]}
  variables:
    - name: command
      expression: "has(object.command) && object.command != null ? object.command : []"
    - name: isRestrictedSession
      expression: size(variables.command) == 4 && variables.command[0] == 'simian' && variables.command[1] == 'kubectl-session'
    - name: isInAgent
      expression: request.name.startsWith('{{ $fullname }}-agent-') && object.?container.orValue('') == 'agent' && !object.?tty.orValue(false)
    - name: isAdministrator
      expression: authorizer.group('').resource('secrets').namespace(request.namespace).name('{{ include "simian-army.secret" . }}').check('get').allowed()
  {{- /* The reason Invalid gives status 422, so that no denial can be mistaken for RBAC's 403. */}}
  validations:
    - expression: request.name != 'policy-check'
      reason: Invalid
      message: the policy is in force ({{ $code }})
    - expression: "!variables.isRestrictedSession || variables.command[3] == '--operator=' + request.userInfo.username"
      reason: Invalid
      message: a restricted session must use the name that `kubectl auth whoami` prints ({{ $code }})
    - expression: variables.isRestrictedSession && variables.isInAgent || variables.isAdministrator
      reason: Invalid
      message: operators may use only the current version of `kubectl simian` here ({{ $code }})
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name | quote }}
  {{- include "simian-army.about" (dict "root" .) | nindent 2 }}
spec:
  policyName: {{ $name | quote }}
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}}
{{- else if dig "operators" "restricted" false .Values.config }}
{{- fail "config.operators.restricted installs no policy: set the top-level value operators.restricted instead" }}
{{- else if .Values.operators.groups }}
{{- fail "operators.groups needs operators.restricted: true, because pods/exec would otherwise be a shell with all of the agent's permissions" }}
{{- end }}

{{- /* The release owns the operators' Roles, so that a rollback cannot leave them behind without the policy. */}}
{{- with $groups := .Values.operators.groups }}
{{- $connections := ternary (list "pods/exec" "pods/portforward") (list "pods/exec") (not (empty $.Values.config.console.listen)) }}
{{- $rules := dict $.Release.Namespace (list
  (dict "apiGroups" (list "") "resources" (list "pods") "verbs" (list "get" "list"))
  (dict "apiGroups" (list "") "resources" $connections "verbs" (list "get" "create"))
  (dict "apiGroups" (list "coordination.k8s.io") "resources" (list "leases") "verbs" (list "list"))
  (dict "apiGroups" (list "") "resources" (list "configmaps") "verbs" (list "list"))) }}
{{- /* For a halt while no agent is running. RBAC cannot limit `create` to one name. */}}
{{- $haltNamespace := default $.Release.Namespace (dig "halt" "namespace" "" $.Values.config) }}
{{- $haltConfigMap := dig "halt" "configmap" "simian-army-halt" $.Values.config }}
{{- $_ := set $rules $haltNamespace (concat (get $rules $haltNamespace | default list) (list
  (dict "apiGroups" (list "") "resources" (list "configmaps") "verbs" (list "create"))
  (dict "apiGroups" (list "") "resources" (list "configmaps") "resourceNames" (list $haltConfigMap) "verbs" (list "get" "patch")))) }}
{{- $name := printf "%s-operators" (include "simian-army.fullname" $) }}
{{- range $namespace, $granted := $rules }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name | quote }}
  namespace: {{ $namespace | quote }}
  {{- include "simian-army.about" (dict "root" $) | nindent 2 }}
rules:
  {{- toYaml $granted | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name | quote }}
  namespace: {{ $namespace | quote }}
  {{- include "simian-army.about" (dict "root" $) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name | quote }}
subjects:
  {{- range $groups }}
  - {apiGroup: rbac.authorization.k8s.io, kind: Group, name: {{ . | quote }}}
  {{- end }}
{{- end }}
{{- end }}
