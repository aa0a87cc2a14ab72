{{/*
The members' affinity and spread constraints. The scheduler adds up the scores of the two, and only their sum outweighs a
PreferNoSchedule taint. Both are preferences: a requirement would leave a member Pending if the only empty node is full, or if its local
volume is on the node of another member.
*/}}
{{- define "patroni.placement" -}}
{{- $members := dict "matchLabels" (include "patroni.selector" . | fromYaml) -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) -}}
{{- if not (hasKey $affinity "podAntiAffinity") -}}
{{- /* A pod with a spread constraint does not get the scheduler's default one for zones, so the second term replaces that. */ -}}
{{- $_ := set $affinity "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list
    (dict "weight" 100 "podAffinityTerm" (dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $members))
    (dict "weight" 25 "podAffinityTerm" (dict "topologyKey" "topology.kubernetes.io/zone" "labelSelector" $members)))) -}}
{{- end -}}
{{- $constraints := list -}}
{{- $spreadsNodes := false -}}
{{- range .Values.topologySpreadConstraints -}}
{{- $constraints = append $constraints (set (deepCopy .) "labelSelector" (.labelSelector | default $members)) -}}
{{- $spreadsNodes = or $spreadsNodes (eq (toString .topologyKey) "kubernetes.io/hostname") -}}
{{- end -}}
{{- if not $spreadsNodes -}}
{{- $constraints = append $constraints
    (dict "topologyKey" "kubernetes.io/hostname" "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway" "labelSelector" $members) -}}
{{- end -}}
{{- toYaml (dict "affinity" $affinity "topologySpreadConstraints" $constraints) -}}
{{- end -}}
