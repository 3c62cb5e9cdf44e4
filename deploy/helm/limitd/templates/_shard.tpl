{{/* The name of the first shard's objects, as limitd.name gives it there. Empty unless this is a later shard. */}}
{{- define "limitd.firstShard" -}}
{{- if and .Values.shardOf (ne .Values.shardOf .Release.Name) -}}
{{- include "limitd.name" (dict "Release" (dict "Name" .Values.shardOf)) -}}
{{- end -}}
{{- end -}}

{{/* The variable that lists the pods. Empty nodes form a cluster by themselves only with LIMITD_PEERS. */}}
{{- define "limitd.peersVariable" -}}
{{- if .Values.shardOf }}LIMITD_DISCOVER{{ else }}LIMITD_PEERS{{ end -}}
{{- end -}}

{{/* Fails on values that a shard cannot have, or must not copy from the first one. */}}
{{- define "limitd.checkShard" -}}
{{- if .Values.regionalOf }}{{ fail "shardOf conflicts with regionalOf: a shard has no regional policies" }}{{ end -}}
{{- if .Values.policy }}{{ fail "shardOf conflicts with policy: keep policies in an unsharded release" }}{{ end -}}
{{- if not (has (int .Values.replicas) (list 1 3 5 7)) }}{{ fail "with shardOf, replicas must be 1, 3, 5 or 7" }}{{ end -}}
{{- with include "limitd.firstShard" . -}}
{{- $first := lookup "apps/v1" "StatefulSet" $.Release.Namespace . -}}
{{- range (((($first.spec).template).spec).containers | default list | first).env -}}
{{- if and (eq .name "LIMITD_BACKUP_TO") (has . ($.Values.env | default list)) -}}
{{- fail "env has the first shard's LIMITD_BACKUP_TO: give each shard a prefix of its own" -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
