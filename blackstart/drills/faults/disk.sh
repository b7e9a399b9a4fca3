# shellcheck shell=sh

#: kubelet
# Prints a path that a kubelet uses on the file system of a directory, or nothing. k3s and MicroK8s
# embed the kubelet. Paths are resolved in each process's root, since a node may be a container.
device=$(stat -L -c %d '@DIRECTORY@') || exit
# report PATH NAME: if PATH is on that file system, print NAME and exit.
report() {
    [ "$(stat -L -c %d "$1" 2>/dev/null)" != "$device" ] || { echo "$2"; exit 0; }
}
roots='/var/lib/kubelet /var/lib/k0s/kubelet /var/snap/microk8s/common/var/lib/kubelet'
kubelets='' supervisors='' runtimes=''
for file in /proc/[0-9]*/comm; do
    read -r program 2>/dev/null <"$file" || continue
    case $program in
    kubelet|kubelite|k3s|k3s-server|k3s-agent) kubelets="$kubelets ${file%/comm}" ;;
    k0s|rke2) supervisors="$supervisors ${file%/comm}" ;;
    containerd|dockerd|crio) runtimes="$runtimes ${file%/comm}" ;;
    esac
done
# A stopped kubelet may start during the drill.
for root in $roots; do report "$root/pods" "$root"; done
# k0s and RKE2 start a kubelet as a process of its own, but a k0s controller has none.
for process in $supervisors; do
    for root in $roots; do
        [ ! -d "$process/root$root/pods" ] || kubelets="$kubelets $process"
    done
done
[ -n "$kubelets" ] || exit 0
for process in $kubelets; do
    given=$(tr '\0' ' ' <"$process/cmdline" | sed -n 's/.*root-dir[= ]\([^ ]*\).*/\1/p')
    located=no
    for root in ${given:-$roots}; do
        [ ! -d "$process/root$root/pods" ] || located=yes
        report "$process/root$root/pods" "$root"
    done
    for path in /var/log /var/lib/rancher/k3s/agent/containerd /var/lib/containerd \
        /var/lib/rancher/rke2/agent/containerd /var/lib/k0s/containerd \
        /var/lib/containers/storage /var/lib/docker; do
        report "$process/root$path" "$path"
    done
    [ "$located" = yes ] || { echo unknown; exit 0; }
done
# A runtime keeps its database open, wherever its images are configured to be.
for process in $runtimes; do
    for file in "$process"/fd/*; do
        path=$(readlink "$file")
        case $path in /*.db) report "$file" "${path%/*}" ;; esac
    done
done
:
