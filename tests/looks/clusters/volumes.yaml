# What a start opens: volumes, firmware, host paths, the room of stores.
a linked clone, as its store lists it:
  check: every_volume_is_on_its_store web
  right: pass
  storage: [{storage: ceph, type: rbd, content: "images", pool: vms}]
  nodes/pve1/storage: [{storage: ceph, type: rbd, active: 1, enabled: 1, content: images, total: 100, used: 10, avail: 90}]
  nodes/pve1/storage/ceph/content: [{volid: "ceph:base-900-disk-0/vm-100-disk-0", content: images, vmid: 100}]
  nodes/pve1/qemu/100/config: {scsi0: "ceph:base-900-disk-0/vm-100-disk-0,size=32G"}

a linked clone that was separated from its template (rbd flatten):
  check: every_volume_is_on_its_store web
  right: pass
  storage: [{storage: ceph, type: rbd, content: "images", pool: vms}]
  nodes/pve1/storage: [{storage: ceph, type: rbd, active: 1, enabled: 1, content: images, total: 100, used: 10, avail: 90}]
  nodes/pve1/storage/ceph/content: [{volid: "ceph:vm-100-disk-0", content: images, vmid: 100}]
  nodes/pve1/qemu/100/config: {scsi0: "ceph:base-900-disk-0/vm-100-disk-0,size=32G"}

a linked clone in a directory, whose image was rebased onto nothing:
  check: every_volume_is_on_its_store web
  right: pass
  storage: [{storage: local, content: "images,iso"}]
  nodes/pve1/storage/local/content: [{volid: "local:100/vm-100-disk-0.qcow2", content: images, vmid: 100}]
  nodes/pve1/qemu/100/config: {scsi0: "local:900/base-900-disk-0.qcow2/100/vm-100-disk-0.qcow2,size=32G"}

a linked clone whose own image is gone, and the template is there:
  check: every_volume_is_on_its_store web
  right: fail
  storage: [{storage: local, content: "images,iso"}]
  nodes/pve1/storage/local/content: [{volid: "local:900/base-900-disk-0.qcow2", content: images, vmid: 900}]
  nodes/pve1/qemu/100/config: {scsi0: "local:900/base-900-disk-0.qcow2/100/vm-100-disk-0.qcow2,size=32G"}

a cloud-init image that is gone is made again by the start:
  check: every_volume_is_on_its_store web
  right: pass
  nodes/pve1/qemu/100/config: {ide2: "local-lvm:vm-100-cloudinit,media=cdrom,size=4M"}

a cloud-init image of another guest is not made again:
  check: every_volume_is_on_its_store web
  right: fail
  nodes/pve1/qemu/100/config: {ide2: "local-lvm:vm-900-cloudinit,media=cdrom,size=4M"}

LVM without thin images has nothing left to allocate, and nothing to grow:
  check: every_store_of_the_guest_is_usable web
  right: pass
  storage: [{storage: san, type: lvm, vgname: san, content: images, shared: 1}]
  nodes/pve1/storage: [{storage: san, type: lvm, active: 1, enabled: 1, content: images, total: 100, used: 100, avail: 0}]
  nodes/pve1/qemu/100/config: {scsi0: "san:vm-100-disk-0,size=32G"}

ZFS volumes with their whole size reserved:
  check: every_store_of_the_guest_is_usable web
  right: pass
  storage: [{storage: tank, type: zfspool, pool: tank, content: images}]
  nodes/pve1/storage: [{storage: tank, type: zfspool, active: 1, enabled: 1, content: images, total: 100, used: 100, avail: 0}]
  nodes/pve1/qemu/100/config: {scsi0: "tank:vm-100-disk-0,size=32G"}

ZFS volumes that grow, in a pool without room:
  check: every_store_of_the_guest_is_usable web
  right: fail
  storage: [{storage: tank, type: zfspool, pool: tank, sparse: 1, content: images}]
  nodes/pve1/storage: [{storage: tank, type: zfspool, active: 1, enabled: 1, content: images, total: 100, used: 100, avail: 0}]
  nodes/pve1/qemu/100/config: {scsi0: "tank:vm-100-disk-0,size=32G"}

a disc is only read, from a store without room:
  check: every_store_of_the_guest_is_usable web
  right: pass
  nodes/pve1/storage: [{storage: local, total: 100, used: 100, avail: 0}]
  nodes/pve1/qemu/100/config: {ide2: "local:iso/debian-13.iso,media=cdrom"}

a ZFS file system of a container needs no store for containers:
  check: every_store_of_the_guest_is_usable pihole
  right: pass
  storage: [{storage: tank, type: zfspool, pool: tank, sparse: 1, content: images}]
  nodes/pve2/storage: [{storage: tank, type: zfspool, active: 1, enabled: 1, content: images, total: 100, used: 10, avail: 90}]
  nodes/pve2/lxc/101/config: {rootfs: "tank:subvol-101-disk-0,size=8G"}

the image of a container needs one:
  check: every_store_of_the_guest_is_usable pihole
  right: fail
  storage: [{storage: local-lvm, content: images}]

a container's own mount, and its directory is gone:
  check: host_paths_of_the_guest_are_there pihole
  right: fail
  says: remove its line (lxc.mount.entry) from /etc/pve/lxc/101.conf
  nodes/pve2/lxc/101/config: {lxc: [[lxc.mount.entry, "/mnt/keys var/lib/keys none bind,rw 0 0"]]}

a container's own mount, and its device is there:
  check: host_paths_of_the_guest_are_there pihole
  right: pass
  there: [/dev/net/tun]
  nodes/pve2/lxc/101/config:
    lxc:
      - [lxc.cgroup2.devices.allow, "c 10:200 rwm"]
      - [lxc.mount.entry, "/dev/net/tun dev/net/tun none bind,create=file"]

a directory that a container was given is gone:
  check: host_paths_of_the_guest_are_there pihole
  right: fail
  says: remove its line (mp0)
  nodes/pve2/lxc/101/config: {mp0: "/mnt/pve/nas/media,mp=/media,ro=1"}

a serial port that is a socket, and a drive that is empty:
  check: host_paths_of_the_guest_are_there web
  right: pass
  nodes/pve1/qemu/100/config: {serial0: socket, ide2: "cdrom,media=cdrom", vga: serial0}

a snippet in a store that is not declared for snippets works, and is not listed:
  check: every_store_of_the_guest_is_usable web
  right: pass
  nodes/pve1/qemu/100/config: {cicustom: "vendor=local:snippets/agent.yaml"}

whether such a snippet is there is not seen:
  check: every_volume_is_on_its_store web
  right: unproven
  says: pvesm set local --content backup,iso,vztmpl,snippets
  nodes/pve1/qemu/100/config: {cicustom: "vendor=local:snippets/agent.yaml"}

a volume on btrfs, and a LUN of a SAN:
  check: every_volume_is_on_its_store web
  right: pass
  storage:
    - {storage: btr, type: btrfs, path: /mnt/btr, content: images}
    - {storage: san, type: iscsi, portal: 192.0.2.9, target: "iqn.2005-10.org:san", content: images}
  nodes/pve1/storage:
    - {storage: btr, type: btrfs, active: 1, enabled: 1, content: images, total: 100, used: 9, avail: 91}
    - {storage: san, type: iscsi, active: 1, enabled: 1, shared: 1, content: images, total: 0, used: 0, avail: 0}
  nodes/pve1/storage/btr/content: [{volid: "btr:100/vm-100-disk-0.raw", content: images, vmid: 100}]
  nodes/pve1/storage/san/content: [{volid: "san:0.0.1.scsi-36001405abc", content: images, vmid: 0}]
  nodes/pve1/qemu/100/config: {scsi0: "btr:100/vm-100-disk-0.raw,size=32G", scsi1: "san:0.0.1.scsi-36001405abc,size=1T"}
