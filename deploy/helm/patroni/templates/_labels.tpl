{{/*
How the Services select by role, as JSON. The agents take the values of the role label from the Services, and also keep the fixed
label `patroni/role`. A selector and a pod's label cannot change atomically, so the Job of switch-labels.yaml completes a change.

  leader, standbyLeader, follower  the values for a pod that does not follow the Services, for example one from chart 3.4.0
  selectors                        the entry in the selector of the leader's and of the followers' Service
  isChanging                       whether a selector differs from that of a new cluster

During a change, a Service selects the fixed label if all pods follow the Services. Otherwise it keeps its role. It also does that if
the image changes, because the new image might be an older one, which does not set the fixed label.
*/}}
{{- define "patroni.roleLabels" -}}
{{- if not (hasKey .Values "_roleLabels") -}}
{{- $scope := include "patroni.scope" . -}}
{{- $wanted := dict "leader" .Values.leaderLabelValue "follower" .Values.followerLabelValue -}}
{{- if and (eq $wanted.leader $wanted.follower) (eq (include "patroni.store" .) "configmaps") -}}
{{- fail "leaderLabelValue and followerLabelValue must differ, or the primary's Service would also route to the replicas" -}}
{{- end -}}
{{- $labels := merge (dict "selectors" dict "isChanging" false) $wanted -}}
{{- range $role, $service := dict "leader" $scope "follower" (print $scope "-repl") -}}
{{- $selected := lookup "v1" "Service" $.Release.Namespace $service | default dict | include "patroni.selectedRole" -}}
{{- $selector := dict "role" (get $wanted $role) -}}
{{- if and $selected (ne $selected $selector.role) -}}
{{- range include "patroni.existing.memberPods" $ | fromJsonArray -}}
{{- $_ := set $labels "isChanging" true -}}
{{- $selector = dict "patroni/role" (eq $role "leader" | ternary "primary" "replica") -}}
{{- $hasImage := eq (first .spec.containers).image (printf "%s:%s" $.Values.image.repository $.Values.image.tag) -}}
{{- if not (and $hasImage (dig "metadata" "annotations" "patroni/role-labels" "" .)) -}}
{{- $_ := set $labels $role $selected -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $_ := set $labels.selectors $role (eq (get $labels $role) (get $wanted $role) | ternary $selector (dict "role" $selected)) -}}
{{- end -}}
{{- $_ := set $labels "standbyLeader" (eq .Values.standbyLeaderLabelValue $wanted.leader | ternary $labels.leader .Values.standbyLeaderLabelValue) -}}
{{- $_ := set .Values "_roleLabels" $labels -}}
{{- end -}}
{{- toJson .Values._roleLabels -}}
{{- end -}}

{{/* The role label of the pods that a Service selects, or nothing. */}}
{{- define "patroni.selectedRole" -}}
{{- $selector := dig "spec" "selector" dict . -}}
{{- if $selector.role -}}
{{- $selector.role -}}
{{- else if hasKey $selector "patroni/role" -}}
{{- dig "metadata" "annotations" "patroni/role" "" . -}}
{{- end -}}
{{- end -}}
