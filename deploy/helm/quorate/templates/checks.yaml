{{- /* Refuses values that would lose data or quorum. Renders nothing. */ -}}
{{- $name := include "quorate.name" . }}
{{- $members := int .Values.members }}
{{- if and (not .Values.persistence.enabled) (or (ne $members 1) (not .Values.backup.url)) }}
{{- fail "persistence.enabled=false requires members=1 and backup.url" }}
{{- end }}
{{- if and .Values.restore.token (not (and .Values.stopped .Values.backup.url .Values.persistence.enabled)) }}
{{- fail "restore.token requires stopped=true, backup.url and persistence.enabled=true" }}
{{- end }}
{{- if and .Values.restore.extraArgs (not .Values.restore.token) }}
{{- fail "restore.extraArgs requires restore.token: clear both after a restore, or the next one would use these arguments" }}
{{- end }}
{{- if and .Values.toEtcd (or (not .Values.stopped) (not .Values.persistence.enabled) .Values.restore.token) }}
{{- fail "toEtcd requires stopped=true, persistence.enabled=true and no restore.token" }}
{{- end }}
{{- if and .Values.existingCluster (not .Values.persistence.enabled) }}
{{- fail "existingCluster requires persistence.enabled=true" }}
{{- end }}
{{- $isMutual := eq (include "quorate.peerMode" .) "mutual" }}
{{- if and $isMutual (not (or .Values.tls.secretName (.Values.tls.peer).secretName)) }}
{{- fail "tls.peer.mode=mutual requires tls.secretName or tls.peer.secretName" }}
{{- end }}
{{- if and (.Values.tls.peer).secretName (not $isMutual) }}
{{- fail "tls.peer.secretName requires tls.peer.mode=mutual" }}
{{- end }}
{{- if and (include "quorate.isConventional" .) (gt (len $name) 52) }}
{{- fail (printf "the name %s exceeds the 52 characters that a StatefulSet allows: set fullnameOverride" $name) }}
{{- end }}

{{- $namespace := .Release.Namespace }}
{{- $installed := lookup "apps/v1" "StatefulSet" $namespace $name }}
{{- $record := lookup "v1" "ConfigMap" $namespace (print $name "-bootstrap") }}

{{- /*
A rename: this release has a store under another name. A second dependency looks like a changed alias, so it is accepted
only with a name that does not follow from its alias.
*/}}
{{- if not (or $installed $record.data) }}
{{- $dependency := include "quorate.dependency" . }}
{{- range (lookup "v1" "ConfigMap" $namespace "").items }}
{{- $other := dig "metadata" "labels" "app.kubernetes.io/name" "" . }}
{{- $annotations := .metadata.annotations | default dict }}
{{- $isRecord := and (eq .metadata.name (print $other "-bootstrap")) (eq (get $annotations "helm.sh/resource-policy") "keep") }}
{{- $isOfRelease := eq (get $annotations "meta.helm.sh/release-name") $.Release.Name }}
{{- $isOfSibling := and $dependency (or $.Values.fullnameOverride $.Values.nameOverride) (ne (dig "quorate/dependency" $dependency $annotations) $dependency) }}
{{- if and $isRecord $isOfRelease (not $isOfSibling) (or .data (lookup "apps/v1" "StatefulSet" $namespace $other)) }}
{{- fail (printf "these values rename %s to %s, which would start on empty volumes. Keep the name with fullnameOverride=%s, or discard the data by uninstalling and deleting ConfigMap %s. A second dependency needs its own fullnameOverride, and the first one must already run this chart version" $other $name $other .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The existing cluster is described by its StatefulSet or, after an uninstall, by the kept bootstrap record. */}}
{{- $wanted := dict "members" $members "scheme" (include "quorate.scheme" .) "peerScheme" (include "quorate.peerScheme" .) "peerService" (include "quorate.peerService" .) }}
{{- $existing := deepCopy $wanted }}
{{- $advice := "" }}
{{- if $installed }}
{{- $container := first $installed.spec.template.spec.containers }}
{{- if ne (toJson $installed.spec.selector.matchLabels) (include "quorate.selector" . | fromYaml | toJson) }}
{{- fail (printf "StatefulSet %s is from another chart. To take over its volumes, follow docs/bitnami.md" $name) }}
{{- end }}
{{- $args := $container.args | join " " }}
{{- $_ := set $existing "members" (regexFind "--initial-cluster=\\S+" $args | splitList "," | len) }}
{{- $_ = set $existing "scheme" (contains "--listen-client-urls=https:" $args | ternary "https" "http") }}
{{- if $installed.spec.volumeClaimTemplates }}
{{- $_ = set $existing "peerScheme" (contains "--listen-peer-urls=https:" $args | ternary "https" "http") }}
{{- $_ = set $existing "peerService" $installed.spec.serviceName }}
{{- end }}
{{- if and (or .Values.restore.token .Values.toEtcd) (or $installed.spec.replicas $installed.status.replicas) }}
{{- fail (print (empty .Values.toEtcd | ternary "restore.token" "toEtcd") ": members still run. Upgrade with stopped=true first, and wait until the pods are gone") }}
{{- end }}
{{- else if .Values.existingCluster }}
{{- /* A takeover. The record may hold the wrong values of an earlier attempt. Under `helm template`, the list is empty. */}}
{{- if lookup "apps/v1" "StatefulSet" $namespace "" }}
{{- range until $members }}
{{- $claim := printf "data-%s-%d" $name . }}
{{- if not (lookup "v1" "PersistentVolumeClaim" $namespace $claim) }}
{{- fail (printf "existingCluster: the volume claim %s does not exist. Check members, and set fullnameOverride to the former StatefulSet's name" $claim) }}
{{- end }}
{{- end }}
{{- end }}
{{- else if $record.data }}
{{- $annotations := $record.metadata.annotations | default dict }}
{{- $_ := set $existing "members" (dig "quorate/members" (len $record.data) $annotations | int) }}
{{- with get $annotations "quorate/scheme" }}
{{- $_ = set $existing "scheme" . }}
{{- $_ = set $existing "peerScheme" (dig "quorate/peer-scheme" . $annotations) }}
{{- $_ = set $existing "peerService" (dig "quorate/peer-service" (print $name "-peers") $annotations) }}
{{- end }}
{{- $advice = printf ". Use the values of the earlier install, or discard its data by deleting its volume claims and ConfigMap %s-bootstrap" $name }}
{{- end }}
{{- if ne $existing.members $members }}
{{- fail (printf "members=%d: %s has %d, and the chart cannot change the count%s" $members $name $existing.members $advice) }}
{{- end }}
{{- if or (ne $existing.scheme $wanted.scheme) (ne $existing.peerScheme $wanted.peerScheme) }}
{{- fail (print "tls.secretName, tls.peer: the chart cannot turn TLS on or off, because the members' URLs would change" $advice) }}
{{- end }}
{{- if ne $existing.peerService $wanted.peerService }}
{{- fail (printf "peerServiceName: the members' URLs name %s, and the chart cannot change them%s" $existing.peerService $advice) }}
{{- end }}
