# Makes Argo CD wait until a GameDay has passed. Merge this key into the data of the ConfigMap argocd-cm.
resource.customizations.health.simian-army.io_GameDay: |
  if obj.status == nil or obj.status.observedGeneration ~= obj.metadata.generation then
    return {status = "Progressing", message = "Waiting for the agent"}
  end
  local health = {Reconciling = "Progressing", Stalled = "Degraded"}
  for _, condition in ipairs(obj.status.conditions or {}) do
    if health[condition.type] and condition.status == "True" then
      return {status = health[condition.type], message = obj.status.message}
    end
  end
  return {status = "Healthy", message = obj.status.message}
