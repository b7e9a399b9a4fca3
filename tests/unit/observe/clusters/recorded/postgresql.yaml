# The output of kinds/postgresql.sh, by case and host.
# Recorded from PostgreSQL 15 of Debian 12.
backups:
  a: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    receiver streaming 192.0.2.11
    replay f 0 0 -1 0/1E0000D8 RecoveryWalStream
  b: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    logfile /var/log/postgresql/postgresql-15-main.log
    role f off
    synchronous on
    sender t 192.0.2.10 streaming async 0
    sender t 192.0.2.12 streaming async 0
    sender f 192.0.2.12 backup async 0
    sender f 192.0.2.12 streaming async 0
    sender f 192.0.2.12 streaming async 0
  c: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    receiver streaming 192.0.2.11
    replay f 0 0 -1 0/1E0000D8 RecoveryWalStream
catching-up:
  a: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    receiver streaming 192.0.2.11
    replay f 0 77025952 35 0/2298A100 RecoveryWalStream
  b: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    logfile /var/log/postgresql/postgresql-15-main.log
    role f off
    synchronous on
    sender t 192.0.2.10 catchup async 77025952
    sender t 192.0.2.12 streaming async 0
  c: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    receiver streaming 192.0.2.11
    replay f 0 0 9 0/272FF3A0 RecoveryWalStream
delayed-restarted:
  a: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    replay f 1h 0 -1 0/204CF570 RecoveryApplyDelay
  b: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    logfile /var/log/postgresql/postgresql-15-main.log
    role f off
    synchronous on
    sender t 192.0.2.12 streaming async 0
  c: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    receiver streaming 192.0.2.11
    replay f 0 0 14 0/2298A100 RecoveryWalStream
delayed:
  a: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    receiver streaming 192.0.2.11
    replay f 1h 38513552 -1 0/204CF570 RecoveryApplyDelay
  b: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    logfile /var/log/postgresql/postgresql-15-main.log
    role f off
    synchronous on
    sender t 192.0.2.10 streaming async 38513552
    sender t 192.0.2.12 streaming async 0
  c: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    receiver streaming 192.0.2.11
    replay f 0 0 3 0/2298A100 RecoveryWalStream
failover:
  a: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    conninfo 192.0.2.11
    logfile /var/log/postgresql/postgresql-15-main.log
    role f off
    synchronous on
    sender t 192.0.2.11 streaming async 0
  b: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    uri a.home.arpa:5432
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    receiver streaming a.home.arpa
    replay f 0 0 -1 0/290001B8 RecoveryWalStream
  c: |
    server stopped
    unit postgresql.service
    logfile /var/log/postgresql/postgresql-15-main.log
    identifier   7725245345214929015
    conninfo 192.0.2.11
healthy:
  a: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    receiver streaming 192.0.2.11
    replay f 0 0 -1 0/1E000000 RecoveryWalStream
  b: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    logfile /var/log/postgresql/postgresql-15-main.log
    role f off
    synchronous on
    sender t 192.0.2.10 streaming async 0
    sender t 192.0.2.12 streaming async 0
  c: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    receiver streaming 192.0.2.11
    replay f 0 0 -1 0/1E000000 RecoveryWalStream
pair:
  a: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    receiver streaming 192.0.2.11
    replay f 0 0 -1 0/29000000 RecoveryWalStream
  b: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    uri a.home.arpa:5432
    logfile /var/log/postgresql/postgresql-15-main.log
    role f off
    synchronous on
    sender t 192.0.2.10 streaming async 0
paused:
  a: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    receiver streaming 192.0.2.11
    replay t 0 38598136 -1 0/1E000110 RecoveryPause
  b: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    logfile /var/log/postgresql/postgresql-15-main.log
    role f off
    synchronous on
    sender t 192.0.2.10 streaming async 38598136
    sender t 192.0.2.12 streaming async 0
  c: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    receiver streaming 192.0.2.11
    replay f 0 0 1 0/204CF708 RecoveryWalStream
primary-stopped:
  a: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    reason Connection refused
    role t off
    synchronous on
    replay f 0 0 19 0/272FF450 RecoveryRetrieveRetryInterval
  b: |
    server stopped
    unit postgresql.service
    logfile /var/log/postgresql/postgresql-15-main.log
    identifier   7725245345214929015
  c: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    reason Connection refused
    role t off
    synchronous on
    replay f 0 0 21 0/272FF450 RecoveryRetrieveRetryInterval
second-primary:
  a: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    conninfo 192.0.2.11
    logfile /var/log/postgresql/postgresql-15-main.log
    role f off
    synchronous on
  b: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    uri a.home.arpa:5432
    logfile /var/log/postgresql/postgresql-15-main.log
    role f off
    synchronous on
  c: |
    server stopped
    unit postgresql.service
    logfile /var/log/postgresql/postgresql-15-main.log
    identifier   7725245345214929015
    conninfo 192.0.2.11
signal-removed:
  a: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    conninfo 192.0.2.11
    logfile /var/log/postgresql/postgresql-15-main.log
    role f off
    synchronous on
    sender t 192.0.2.11 streaming async 0
  b: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    uri a.home.arpa:5432
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    receiver streaming a.home.arpa
    replay f 0 0 -1 0/290001B8 RecoveryWalStream
  c: |
    server stopped
    unit postgresql.service
    logfile /var/log/postgresql/postgresql-15-main.log
    identifier   7725245345214929015
    conninfo 192.0.2.11
synchronous-one-stopped:
  a: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    receiver streaming 192.0.2.11
    replay f 0 0 -1 0/1E000110 RecoveryWalStream
  b: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    logfile /var/log/postgresql/postgresql-15-main.log
    role f off
    synchronous on ANY 1 (a,c)
    sender t 192.0.2.10 streaming quorum 0
  c: |
    server stopped
    unit postgresql.service
    logfile /var/log/postgresql/postgresql-15-main.log
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
synchronous:
  a: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    receiver streaming 192.0.2.11
    replay f 0 0 -1 0/1E000110 RecoveryWalStream
  b: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    logfile /var/log/postgresql/postgresql-15-main.log
    role f off
    synchronous on ANY 1 (a,c)
    sender t 192.0.2.10 streaming quorum 0
    sender t 192.0.2.12 streaming quorum 0
  c: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    role t off
    synchronous on
    receiver streaming 192.0.2.11
    replay f 0 0 -1 0/1E000110 RecoveryWalStream
wal-removed:
  a: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    reason WAL segment 000000020000000000000011 has already been removed
    reason Connection refused
    reason WAL segment 000000020000000000000011 has already been removed
    reason WAL segment 000000020000000000000011 has already been removed
    role t off
    synchronous on
    replay f 0 -96 -1 0/11000060 RecoveryRetrieveRetryInterval
  b: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    logfile /var/log/postgresql/postgresql-15-main.log
    reason WAL segment 000000020000000000000011 has already been removed
    reason WAL segment 000000020000000000000011 has already been removed
    role f off
    synchronous on
    sender t 192.0.2.12 streaming async 0
  c: |
    server running
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725245345214929015
    standby
    conninfo 192.0.2.11
    recovery
    logfile /var/log/postgresql/postgresql-15-main.log
    reason Connection refused
    role t off
    synchronous on
    receiver streaming 192.0.2.11
    replay f 0 0 26 0/1B300AF8 RecoveryWalStream
colocated:
  a: |
    server running
    cgroup /system.slice/system-postgresql.slice/postgresql@15-main.service
    unit postgresql@15-main.service
    address 127.0.0.1
    address 172.17.0.1
    address 172.18.0.1
    address 192.0.2.10
    host-address 127.0.0.1
    host-address 172.17.0.1
    host-address 172.18.0.1
    host-address 192.0.2.10
    state ready
    data /var/lib/postgresql/15/main
    identifier   7725536327863789687
    logfile /var/log/postgresql/postgresql-15-main.log
    role f off
    synchronous on
    sender t localhost streaming async 0
    server running
    cgroup /system.slice/system-postgresql.slice/postgresql@15-copy.service
    unit postgresql@15-copy.service
    address 127.0.0.1
    address 172.17.0.1
    address 172.18.0.1
    address 192.0.2.10
    host-address 127.0.0.1
    host-address 172.17.0.1
    host-address 172.18.0.1
    host-address 192.0.2.10
    state ready
    data /var/lib/postgresql/15/copy
    identifier   7725536327863789687
    standby
    conninfo /var/run/postgresql
    recovery
    logfile /var/log/postgresql/postgresql-15-copy.log
    role t off
    synchronous on
    receiver streaming /var/run/postgresql
    replay f 0 0 12 0/3039428 RecoveryWalStream
