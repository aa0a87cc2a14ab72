{{/*
The values of the role label, as JSON. The agents take them from the Services' selectors, so a change applies to both at once.

A pod without the annotation `patroni/role-labels` does not do that, for example because it is from chart 3.4.0. While such a pod exists,
the Services keep their selectors, `isDeferred` is true, and the Job of switch-labels.yaml completes the change.
*/}}
{{- define "patroni.roleLabels" -}}
{{- if not (hasKey .Values "_roleLabels") -}}
{{- $scope := include "patroni.scope" . -}}
{{- $wanted := dict "leader" .Values.leaderLabelValue "follower" .Values.followerLabelValue -}}
{{- if and (eq $wanted.leader $wanted.follower) (eq (include "patroni.store" .) "configmaps") -}}
{{- fail "leaderLabelValue and followerLabelValue must differ, or the primary's Service would also route to the replicas" -}}
{{- end -}}
{{- $labels := deepCopy $wanted -}}
{{- range $role, $service := dict "leader" $scope "follower" (print $scope "-repl") -}}
{{- $selected := dig "spec" "selector" "role" "" (lookup "v1" "Service" $.Release.Namespace $service | default dict) -}}
{{- if and $selected (ne $selected (get $wanted $role)) -}}
{{- range include "patroni.existing.memberPods" $ | fromJsonArray -}}
{{- if not (dig "metadata" "annotations" "patroni/role-labels" "" .) -}}
{{- $_ := set $labels $role $selected -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $_ := set $labels "isDeferred" (not (deepEqual $labels $wanted)) -}}
{{- $_ := set $labels "standbyLeader" (eq .Values.standbyLeaderLabelValue $wanted.leader | ternary $labels.leader .Values.standbyLeaderLabelValue) -}}
{{- $_ := set .Values "_roleLabels" $labels -}}
{{- end -}}
{{- toJson .Values._roleLabels -}}
{{- end -}}
