last night's backup waits for the weekly verification, and the one before was verified:
  check: backup_of_the_guest_is_verified web
  right: pass
  storage: [{storage: pbs, type: pbs, server: 192.0.2.9, datastore: d, content: backup}]
  nodes/*/storage:
    - {storage: pbs, type: pbs, active: 1, enabled: 1, shared: 1, content: backup, total: 100, used: 9, avail: 91}
  nodes/*/storage/pbs/content:
    - {volid: "pbs:backup/vm/100/2027-01-14T21:00:00Z", content: backup, vmid: 100, ctime: 1799960400}
    - {volid: "pbs:backup/vm/100/2027-01-10T21:00:00Z", content: backup, vmid: 100, ctime: 1799614800,
       verification: {state: ok, upid: x}}

no backup was ever verified:
  check: backup_of_the_guest_is_verified web
  right: fail
  storage: [{storage: pbs, type: pbs, server: 192.0.2.9, datastore: d, content: backup}]
  nodes/*/storage:
    - {storage: pbs, type: pbs, active: 1, enabled: 1, shared: 1, content: backup, total: 100, used: 9, avail: 91}
  nodes/*/storage/pbs/content:
    - {volid: "pbs:backup/vm/100/2027-01-14T21:00:00Z", content: backup, vmid: 100, ctime: 1799960400}
    - {volid: "pbs:backup/vm/100/2027-01-10T21:00:00Z", content: backup, vmid: 100, ctime: 1799614800}

the newest backup is damaged:
  check: backup_of_the_guest_is_verified web
  right: fail
  says: failed
  storage: [{storage: pbs, type: pbs, server: 192.0.2.9, datastore: d, content: backup}]
  nodes/*/storage:
    - {storage: pbs, type: pbs, active: 1, enabled: 1, shared: 1, content: backup, total: 100, used: 9, avail: 91}
  nodes/*/storage/pbs/content:
    - {volid: "pbs:backup/vm/100/2027-01-14T21:00:00Z", content: backup, vmid: 100, ctime: 1799960400,
       verification: {state: failed, upid: x}}
    - {volid: "pbs:backup/vm/100/2027-01-10T21:00:00Z", content: backup, vmid: 100, ctime: 1799614800,
       verification: {state: ok, upid: x}}

the backup server is a guest, and a second one is elsewhere:
  check: backup_server_is_not_on_what_it_protects two-nodes
  right: pass
  storage:
    - {storage: pbs, type: pbs, server: 192.0.2.31, datastore: d, content: backup}
    - {storage: offsite, type: pbs, server: pbs.example.com, datastore: d, content: backup}
  nodes/*/storage:
    - {storage: offsite, type: pbs, active: 1, enabled: 1, shared: 1, content: backup, total: 100, used: 9, avail: 91}
  nodes/*/storage/offsite/content:
    - {volid: "offsite:backup/vm/100/2027-01-14T21:00:00Z", content: backup, vmid: 100, ctime: 1799960400}

the only backup server is a guest:
  check: backup_server_is_not_on_what_it_protects two-nodes
  right: fail
  storage: [{storage: pbs, type: pbs, server: 192.0.2.31, datastore: d, content: backup}]

a volume of a container is in no backup unless its entry says so:
  check: guest_is_in_a_backup_job pihole
  right: fail
  says: backup=1
  nodes/pve2/lxc/101/config: {mp0: "local-lvm:vm-101-disk-1,mp=/var/lib/mysql,size=8G"}

a volume of a container that its owner leaves out, and a directory of its node:
  check: guest_is_in_a_backup_job pihole
  right: pass
  nodes/pve2/lxc/101/config:
    mp0: "local-lvm:vm-101-disk-1,mp=/var/cache,size=8G,backup=0"
    mp1: "/mnt/media,mp=/media"
    mp2: "local-lvm:vm-101-disk-2,mp=/data,backup=1,size=8G"

a backup that was broken off days ago is the newest one:
  check: backup_of_the_guest_is_whole web
  right: fail
  says: "2027-01-13"
  storage =: [{storage: pbs, type: pbs, server: 192.0.2.9, datastore: d, content: backup}]
  nodes/*/storage =:
    - {storage: pbs, type: pbs, active: 1, enabled: 1, shared: 1, content: backup, total: 100, used: 9, avail: 91}
  nodes/*/storage/pbs/content:
    - {volid: "pbs:backup/vm/100/2027-01-13T21:00:00Z", content: backup, vmid: 100, ctime: 1799874000, size: 1}
    - {volid: "pbs:backup/vm/100/2027-01-10T21:00:00Z", content: backup, vmid: 100, ctime: 1799614800, size: 68719476736}

a backup is being written, and the one before is whole:
  check: backup_of_the_guest_is_whole web
  right: pass
  storage =: [{storage: pbs, type: pbs, server: 192.0.2.9, datastore: d, content: backup}]
  nodes/*/storage =:
    - {storage: pbs, type: pbs, active: 1, enabled: 1, shared: 1, content: backup, total: 100, used: 9, avail: 91}
  nodes/*/storage/pbs/content:
    - {volid: "pbs:backup/vm/100/2027-01-15T10:00:00Z", content: backup, vmid: 100, ctime: 1800007200, size: 1}
    - {volid: "pbs:backup/vm/100/2027-01-14T21:00:00Z", content: backup, vmid: 100, ctime: 1799960400, size: 68719476736}

the only backup that is new enough failed its verification:
  check: backup_of_the_guest_is_fresh web
  right: fail
  says: restorable backup
  storage =: [{storage: pbs, type: pbs, server: 192.0.2.9, datastore: d, content: backup}]
  nodes/*/storage =:
    - {storage: pbs, type: pbs, active: 1, enabled: 1, shared: 1, content: backup, total: 100, used: 9, avail: 91}
  nodes/*/storage/pbs/content:
    - {volid: "pbs:backup/vm/100/2027-01-14T21:00:00Z", content: backup, vmid: 100, ctime: 1799960400,
       verification: {state: failed, upid: x}}
    - {volid: "pbs:backup/vm/100/2027-01-01T21:00:00Z", content: backup, vmid: 100, ctime: 1798837200}

the only backup server that is in use is a guest:
  check: backup_server_is_not_on_what_it_protects two-nodes
  right: fail
  storage:
    - {storage: pbs, type: pbs, server: 192.0.2.31, datastore: d, content: backup}
    - {storage: offsite, type: pbs, server: pbs.example.com, datastore: d, content: backup, disable: 1}

a backup server in a guest is switched off in favour of one elsewhere:
  check: backup_server_is_not_on_what_it_protects two-nodes
  right: pass
  storage:
    - {storage: old, type: pbs, server: 192.0.2.31, datastore: d, content: backup, disable: 1}
    - {storage: offsite, type: pbs, server: pbs.example.com, datastore: d, content: backup}
