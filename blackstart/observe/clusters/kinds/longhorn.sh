# shellcheck shell=sh

#: node
# A hypervisor also sees the processes of its containers, but does not have their directories.
if @RUNS@ && { [ -d /var/lib/longhorn ] || [ -d /var/log/pods ]; }; then echo running; fi

#: status
# shellcheck disable=SC2154 # drivers/kubectl.sh precedes this part
[ -n "$kubeconfig" ] || exit 0
[ -z "${kubectl_problem:-}" ] || { echo "unavailable|$kubectl_problem"; exit 0; }
query() {
    # The output passes through; of the diagnostics, only the last line is kept.
    { problem=$(kube get "$@" 2>&1 >&3); } 3>&1 && return
    case $1:$problem in
    --raw:*'(NotFound)'*) ;;
    *) printf '\nerror|%s\n' "${problem##*
}" ;;
    esac
    exit 0
}
# This is the only request in a cluster without Longhorn.
query --raw /apis/longhorn.io
echo

# The volumes come last, so that one that is deleted meanwhile does not seem to lack its replicas.
# shellcheck disable=SC2016 # the variables are the template's
query nodes,nodes.longhorn.io,engines.longhorn.io,replicas.longhorn.io,volumes.longhorn.io \
    --all-namespaces --chunk-size 0 -o go-template='
{{- define "ready"}}{{range .}}{{if eq .type "Ready"}}{{.status}}{{end}}{{end}}{{end}}
{{- define "reason"}}{{range .}}{{if eq .type "Ready"}}{{.reason}}{{end}}{{end}}{{end}}
{{- range .items}}{{$item := .}}{{$name := .metadata.name}}
{{- if eq .apiVersion "v1"}}
kubelet|{{$name}}|{{template "ready" .status.conditions}}|{{range .status.addresses}}{{.address}} {{end}}
{{- else if .metadata.deletionTimestamp}}
{{- else if eq .kind "Node"}}
node|{{$name}}|{{template "ready" .status.conditions}}|{{template "reason" .status.conditions}}|
    {{- if .spec.allowScheduling}}{{range .spec.disks}}{{if .allowScheduling}}yes{{end}}{{end}}{{end}}
    {{- range $disk, $status := .status.diskStatus}}
disk|{{$name}}|{{$disk}}|{{.diskUUID}}|{{template "ready" .conditions}}|{{template "reason" .conditions}}|
        {{- range $key, $spec := $item.spec.disks}}{{if eq $key $disk}}{{.path}}{{end}}{{end}}
    {{- end}}
{{- else if eq .kind "Engine"}}
    {{- range $replica, $mode := .status.replicaModeMap}}
mode|{{$replica}}|{{$mode}}
    {{- end}}
    {{- range .status.rebuildStatus}}{{if .isRebuilding}}
rebuild|{{$item.spec.volumeName}}|{{.progress}}
    {{- end}}{{end}}
{{- else if eq .kind "Replica"}}{{if .spec.active}}
replica|{{$name}}|{{.spec.volumeName}}|{{.spec.nodeID}}|{{.spec.diskID}}|{{.spec.healthyAt}}|
    {{- .spec.failedAt}}|{{.status.currentState}}{{end}}
{{- else}}
volume|{{$name}}|{{.metadata.namespace}}|{{.spec.numberOfReplicas}}|{{.spec.dataLayout.type}}|
    {{- .status.state}}|{{.status.robustness}}|{{.status.actualSize}}|
    {{- with .status.kubernetesStatus}}{{if not .lastPVCRefAt}}{{if .pvcName}}{{.namespace}}/{{.pvcName}}{{end}}{{end}}{{end}}
{{- end}}{{end}}'
query pods --all-namespaces --chunk-size 0 --selector app=longhorn-manager -o go-template='
{{- range .items}}
manager|{{.spec.nodeName}}|{{range .status.conditions}}{{if eq .type "Ready"}}{{.status}}{{end}}{{end}}
{{- end}}'
