{{- include "simian-army.values" . -}}
{{- /* The namespace of the injector pods must allow privileged pods, so these policies admit only ours. rights.yaml has its Roles. */}}
{{- $kubernetes := dig "platforms" "kubernetes" dict (include "simian-army.config" . | fromYaml) | default dict }}
{{- $injector := $kubernetes.injector | default dict }}
{{- with $namespace := $injector.namespace }}
{{- $api := "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy" }}
{{- if not ($.Capabilities.APIVersions.Has $api) }}
{{- fail (printf "config.platforms.kubernetes.injector needs ValidatingAdmissionPolicy (Kubernetes 1.30 or later): upgrade the cluster, or remove the setting. With `helm template`, add --api-versions %s" $api) }}
{{- end }}
{{- $taken := concat (list "default" $.Release.Namespace (include "simian-army.records" $)) ($kubernetes.namespaces | default list) }}
{{- if or (has $namespace $taken) (hasPrefix "kube-" $namespace) }}
{{- fail (printf "config.platforms.kubernetes.injector.namespace cannot be %s, because no other pod could start there: choose a new name, such as simian-injectors" $namespace) }}
{{- end }}
{{- $name := printf "simian-army-%s" $namespace }}
apiVersion: v1
kind: Namespace
metadata:
  name: {{ $namespace | quote }}
  {{- include "simian-army.about" (dict "root" $ "labels" (dict "pod-security.kubernetes.io/enforce" "privileged" "istio-injection" "disabled")) | nindent 2 }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ printf "%s-pods" $name | quote }}
  {{- include "simian-army.about" (dict "root" $) | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods, pods/ephemeralcontainers]}
  variables:
    - {name: container, expression: "object.spec.containers[0]"}
    - {name: security, expression: "variables.container.securityContext"}
  validations:
    - message: an injector pod has exactly one container
      expression: size(object.spec.containers) == 1 && !has(object.spec.initContainers) && !has(object.spec.ephemeralContainers)
    - message: an injector pod runs only the injector, from the release's image
      expression: >-
        variables.container.image == {{ $kubernetes.proxy_pods.sidecar | quote }}
        && variables.container.?command.orValue([]) == ['/usr/bin/python3', '-I', '-m', 'simian_army.injector']
    - message: an injector pod has no environment variables, hooks, probes or custom termination message path
      expression: >-
        !has(variables.container.env) && !has(variables.container.envFrom) && !has(variables.container.lifecycle)
        && !has(variables.container.livenessProbe) && !has(variables.container.readinessProbe) && !has(variables.container.startupProbe)
        && variables.container.terminationMessagePath == '/dev/termination-log'
    - message: an injector pod mounts only the folder of network namespaces, read-only
      expression: >-
        object.spec.?volumes.orValue([]).all(volume, has(volume.hostPath) && volume.hostPath.path == {{ $injector.netns_path | default "/var/run/netns" | quote }})
        && variables.container.?volumeMounts.orValue([]).all(mount, mount.mountPath == '/netns' && mount.?readOnly.orValue(false))
    - message: an injector pod has no host namespaces or ports, and no privileges besides NET_ADMIN and SYS_ADMIN
      expression: >-
        !object.spec.?hostNetwork.orValue(false) && !object.spec.?hostIPC.orValue(false) && !object.spec.?hostPID.orValue(false)
        && !has(variables.container.ports) && !variables.security.?privileged.orValue(false)
        && variables.security.capabilities.drop == ['ALL']
        && variables.security.capabilities.add.all(name, name in ['NET_ADMIN', 'SYS_ADMIN'])
    - message: an injector pod has a read-only root file system, the RuntimeDefault seccomp profile, and no privilege escalation
      expression: >-
        variables.security.?readOnlyRootFilesystem.orValue(false) && !variables.security.?allowPrivilegeEscalation.orValue(true)
        && variables.security.?seccompProfile.type.orValue('') == 'RuntimeDefault'
    {{- /* A container inherits what it does not set from its pod. The API server copies AppArmor annotations into the container. */}}
    - message: an injector pod has the default AppArmor profile, unless injector.apparmor_unconfined is set
      expression: >-
        [variables.security.?appArmorProfile.type, object.spec.?securityContext.appArmorProfile.type].all(profile,
        profile.orValue('RuntimeDefault') in ['RuntimeDefault'{{ if $injector.apparmor_unconfined }}, 'Unconfined'{{ end }}])
    - message: an injector pod has the default SELinux type, or that of injector.selinux_type
      expression: >-
        [variables.security.?seLinuxOptions.type, object.spec.?securityContext.seLinuxOptions.type].all(name,
        name.orValue('') in ['', {{ $injector.selinux_type | default "" | quote }}])
    {{- /* The kubelet evicts other pods to admit a critical one. A cluster's default PriorityClass must still be allowed. */}}
    - message: an injector pod has no system-critical priority
      expression: object.spec.?priority.orValue(0) <= 1000000000
    {{- /* A LimitRange may add a request for ephemeral storage. */}}
    - message: an injector pod requests no memory or devices, and no more CPU than injector.cpu_millicores
      expression: >-
        !has(object.spec.resourceClaims) && !has(object.spec.resources)
        && variables.container.resources.requests.all(name, name in ['cpu', 'memory', 'ephemeral-storage'])
        && variables.container.resources.requests.memory == '0'
        && !quantity(variables.container.resources.requests.cpu).isGreaterThan(quantity('{{ $injector.cpu_millicores | int }}m'))
    - message: an injector pod needs an activeDeadlineSeconds of at most 3600
      expression: has(object.spec.activeDeadlineSeconds) && object.spec.activeDeadlineSeconds <= 3600
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ printf "%s-exec" $name | quote }}
  {{- include "simian-army.about" (dict "root" $) | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CONNECT], resources: [pods/exec, pods/attach]}
  validations:
    - {message: an injector pod allows no exec or attach, expression: "false"}
{{- range list "pods" "exec" }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ printf "%s-%s" $name . | quote }}
  {{- include "simian-army.about" (dict "root" $) | nindent 2 }}
spec:
  policyName: {{ printf "%s-%s" $name . | quote }}
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ $namespace | quote }}}
{{- end }}
{{- end }}
