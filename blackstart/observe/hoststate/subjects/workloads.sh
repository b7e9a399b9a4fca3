# shellcheck shell=sh

#: detection
# The probe in hoststate/kubernetes reads a node that has Python. Without it, only pods are counted.
for path in /var/lib/rancher /etc/kubernetes /var/lib/k0s /var/snap/microk8s; do
    [ -d "$path" ] || continue
    grep -qsxE 'k3s(-server|-agent)?|kubelet|kubelite|k0s|rke2' /proc/[0-9]*/comm || break
    python3 -ISc 'import sys; sys.exit(sys.version_info < (3, 9))' 2>/dev/null || break
    echo @NODE@
    exit 0
done

#: workloads
# shellcheck disable=SC2154 # drivers/kubectl.sh precedes this part
[ -n "$kubeconfig" ] || exit 0
[ -z "${kubectl_problem:-}" ] || { echo "unavailable $kubectl_problem"; exit 0; }
kube get deployments.apps,statefulsets.apps,daemonsets.apps --all-namespaces --no-headers -o @COLUMNS@
