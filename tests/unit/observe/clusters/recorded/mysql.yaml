# The output of kinds/mysql.sh, by case and host.
# Recorded from MariaDB 10.11 and Galera 26.4 of Debian 12; MySQL 9.6 in the cases `mysql-*`.
backup:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.11 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.11
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Yes
    field Slave_SQL_Running Yes
    field Seconds_Behind_Master 0
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Master_Server_Id 2
    field SQL_Delay 0
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Server_id 1
    field Host 192.0.2.10
    field Port 3306
both-passive:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.11 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value ON
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.11
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Yes
    field Slave_SQL_Running Yes
    field Seconds_Behind_Master 0
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Master_Server_Id 2
    field SQL_Delay 0
    field Server_id 2
    field Host 192.0.2.11
    field Port 3306
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.10 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value ON
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.10
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Yes
    field Slave_SQL_Running Yes
    field Seconds_Behind_Master 0
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Master_Server_Id 1
    field SQL_Delay 0
    field Server_id 1
    field Host 192.0.2.10
    field Port 3306
catching-up:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.11 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.11
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Yes
    field Slave_SQL_Running Yes
    field Seconds_Behind_Master 64
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Master_Server_Id 2
    field SQL_Delay 0
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Server_id 1
    field Host 192.0.2.10
    field Port 3306
delayed:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.11 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.11
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Yes
    field Slave_SQL_Running Yes
    field Seconds_Behind_Master 501
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Master_Server_Id 2
    field SQL_Delay 3600
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Server_id 1
    field Host 192.0.2.10
    field Port 3306
duplicate-key:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.11 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.11
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Yes
    field Slave_SQL_Running No
    field Seconds_Behind_Master NULL
    field Last_IO_Errno 0
    field Last_SQL_Errno 1062
    field Master_Server_Id 2
    field SQL_Delay 0
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Server_id 1
    field Host 192.0.2.10
    field Port 3306
failover:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Server_id 2
    field Host 192.0.2.11
    field Port 3306
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.10 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.10
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Yes
    field Slave_SQL_Running Yes
    field Seconds_Behind_Master 0
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Master_Server_Id 1
    field SQL_Delay 0
galera-cut-off:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    grastate
    option-wsrep_on ON
    option-wsrep_cluster_address gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name wsrep_on
    field Value ON
    field Variable_name wsrep_local_recv_queue
    field Value 0
    field Variable_name wsrep_local_state_comment
    field Value Synced
    field Variable_name wsrep_incoming_addresses
    field Value 192.0.2.10:0,192.0.2.11:0
    field Variable_name wsrep_cluster_size
    field Value 2
    field Variable_name wsrep_cluster_status
    field Value Primary
    field Variable_name wsrep_local_index
    field Value 0
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    grastate
    option-wsrep_on ON
    option-wsrep_cluster_address gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name wsrep_on
    field Value ON
    field Variable_name wsrep_local_recv_queue
    field Value 0
    field Variable_name wsrep_local_state_comment
    field Value Synced
    field Variable_name wsrep_incoming_addresses
    field Value 192.0.2.10:0,192.0.2.11:0
    field Variable_name wsrep_cluster_size
    field Value 2
    field Variable_name wsrep_cluster_status
    field Value Primary
    field Variable_name wsrep_local_index
    field Value 1
  c: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    grastate
    option-wsrep_on ON
    option-wsrep_cluster_address gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name wsrep_on
    field Value ON
    field Variable_name wsrep_local_recv_queue
    field Value 0
    field Variable_name wsrep_local_state_comment
    field Value Initialized
    field Variable_name wsrep_incoming_addresses
    field Value 192.0.2.12:0
    field Variable_name wsrep_cluster_size
    field Value 1
    field Variable_name wsrep_cluster_status
    field Value non-Primary
    field Variable_name wsrep_local_index
    field Value 0
galera-joining:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    grastate
    option-wsrep_on ON
    option-wsrep_cluster_address gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name wsrep_on
    field Value ON
    field Variable_name wsrep_local_recv_queue
    field Value 0
    field Variable_name wsrep_local_state_comment
    field Value Synced
    field Variable_name wsrep_incoming_addresses
    field Value 192.0.2.10:0,192.0.2.11:0
    field Variable_name wsrep_cluster_size
    field Value 2
    field Variable_name wsrep_cluster_status
    field Value Primary
    field Variable_name wsrep_local_index
    field Value 0
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    grastate
    option-wsrep_on ON
    option-wsrep_cluster_address gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name wsrep_on
    field Value ON
    field Variable_name wsrep_local_recv_queue
    field Value 0
    field Variable_name wsrep_local_state_comment
    field Value Synced
    field Variable_name wsrep_incoming_addresses
    field Value 192.0.2.10:0,192.0.2.11:0
    field Variable_name wsrep_cluster_size
    field Value 2
    field Variable_name wsrep_cluster_status
    field Value Primary
    field Variable_name wsrep_local_index
    field Value 1
  c: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    grastate
    option-wsrep_on ON
    option-wsrep_cluster_address gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    starting
galera-one-stopped:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    grastate
    option-wsrep_on ON
    option-wsrep_cluster_address gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name wsrep_on
    field Value ON
    field Variable_name wsrep_local_recv_queue
    field Value 0
    field Variable_name wsrep_local_state_comment
    field Value Synced
    field Variable_name wsrep_incoming_addresses
    field Value 192.0.2.10:0,192.0.2.11:0
    field Variable_name wsrep_cluster_size
    field Value 2
    field Variable_name wsrep_cluster_status
    field Value Primary
    field Variable_name wsrep_local_index
    field Value 0
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    grastate
    option-wsrep_on ON
    option-wsrep_cluster_address gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name wsrep_on
    field Value ON
    field Variable_name wsrep_local_recv_queue
    field Value 0
    field Variable_name wsrep_local_state_comment
    field Value Synced
    field Variable_name wsrep_incoming_addresses
    field Value 192.0.2.10:0,192.0.2.11:0
    field Variable_name wsrep_cluster_size
    field Value 2
    field Variable_name wsrep_cluster_status
    field Value Primary
    field Variable_name wsrep_local_index
    field Value 1
  c: |
    server stopped
    unit mariadb.service
    flavour MariaDB
    grastate
    option-wsrep_on ON
    option-wsrep_cluster_address gcomm://192.0.2.10,192.0.2.11,192.0.2.12
galera-split:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    grastate
    option-wsrep_on ON
    option-wsrep_cluster_address gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name wsrep_on
    field Value ON
    field Variable_name wsrep_local_recv_queue
    field Value 0
    field Variable_name wsrep_local_state_comment
    field Value Synced
    field Variable_name wsrep_incoming_addresses
    field Value 192.0.2.10:0,192.0.2.11:0
    field Variable_name wsrep_cluster_size
    field Value 2
    field Variable_name wsrep_cluster_status
    field Value Primary
    field Variable_name wsrep_local_index
    field Value 0
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    grastate
    option-wsrep_on ON
    option-wsrep_cluster_address gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name wsrep_on
    field Value ON
    field Variable_name wsrep_local_recv_queue
    field Value 0
    field Variable_name wsrep_local_state_comment
    field Value Synced
    field Variable_name wsrep_incoming_addresses
    field Value 192.0.2.10:0,192.0.2.11:0
    field Variable_name wsrep_cluster_size
    field Value 2
    field Variable_name wsrep_cluster_status
    field Value Primary
    field Variable_name wsrep_local_index
    field Value 1
  c: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    grastate
    option-wsrep_on ON
    option-wsrep_cluster_address gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name wsrep_on
    field Value ON
    field Variable_name wsrep_local_recv_queue
    field Value 0
    field Variable_name wsrep_local_state_comment
    field Value Synced
    field Variable_name wsrep_incoming_addresses
    field Value 192.0.2.12:0
    field Variable_name wsrep_cluster_size
    field Value 1
    field Variable_name wsrep_cluster_status
    field Value Primary
    field Variable_name wsrep_local_index
    field Value 0
galera:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    grastate
    option-wsrep_on ON
    option-wsrep_cluster_address gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name wsrep_on
    field Value ON
    field Variable_name wsrep_local_recv_queue
    field Value 0
    field Variable_name wsrep_local_state_comment
    field Value Synced
    field Variable_name wsrep_incoming_addresses
    field Value 192.0.2.10:0,192.0.2.11:0,192.0.2.12:0
    field Variable_name wsrep_cluster_size
    field Value 3
    field Variable_name wsrep_cluster_status
    field Value Primary
    field Variable_name wsrep_local_index
    field Value 0
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    grastate
    option-wsrep_on ON
    option-wsrep_cluster_address gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name wsrep_on
    field Value ON
    field Variable_name wsrep_local_recv_queue
    field Value 0
    field Variable_name wsrep_local_state_comment
    field Value Synced
    field Variable_name wsrep_incoming_addresses
    field Value 192.0.2.10:0,192.0.2.11:0,192.0.2.12:0
    field Variable_name wsrep_cluster_size
    field Value 3
    field Variable_name wsrep_cluster_status
    field Value Primary
    field Variable_name wsrep_local_index
    field Value 1
  c: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    grastate
    option-wsrep_on ON
    option-wsrep_cluster_address gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value gcomm://192.0.2.10,192.0.2.11,192.0.2.12
    field Variable_name wsrep_on
    field Value ON
    field Variable_name wsrep_local_recv_queue
    field Value 0
    field Variable_name wsrep_local_state_comment
    field Value Synced
    field Variable_name wsrep_incoming_addresses
    field Value 192.0.2.10:0,192.0.2.11:0,192.0.2.12:0
    field Variable_name wsrep_cluster_size
    field Value 3
    field Variable_name wsrep_cluster_status
    field Value Primary
    field Variable_name wsrep_local_index
    field Value 2
healthy:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.11 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.11
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Yes
    field Slave_SQL_Running Yes
    field Seconds_Behind_Master 0
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Master_Server_Id 2
    field SQL_Delay 0
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Server_id 1
    field Host 192.0.2.10
    field Port 3306
mutual:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.11 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.11
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Yes
    field Slave_SQL_Running Yes
    field Seconds_Behind_Master 0
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Master_Server_Id 2
    field SQL_Delay 0
    field Server_id 2
    field Host 192.0.2.11
    field Port 3306
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.10 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.10
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Yes
    field Slave_SQL_Running Yes
    field Seconds_Behind_Master 0
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Master_Server_Id 1
    field SQL_Delay 0
    field Server_id 1
    field Host 192.0.2.10
    field Port 3306
mysql-healthy:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MySQL
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Source_Host 192.0.2.11
    field Source_Port 3306
    field Connect_Retry 60
    field Replica_IO_Running Yes
    field Replica_SQL_Running Yes
    field Seconds_Behind_Source 0
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Source_Server_Id 2
    field SQL_Delay 0
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MySQL
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Server_Id 1
    field Host
    field Port 3306
    field Dump_Host 192.0.2.10:42644
mysql-io-stopped:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MySQL
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Source_Host 192.0.2.11
    field Source_Port 3306
    field Connect_Retry 60
    field Replica_IO_Running No
    field Replica_SQL_Running Yes
    field Seconds_Behind_Source NULL
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Source_Server_Id 2
    field SQL_Delay 0
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MySQL
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Server_Id 1
    field Host
    field Port 3306
    field Dump_Host 192.0.2.10:42644
mysql-locked:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MySQL
    locked
    replica
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MySQL
    locked
mysql-password:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MySQL
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Source_Host 192.0.2.11
    field Source_Port 3306
    field Connect_Retry 60
    field Replica_IO_Running Yes
    field Replica_SQL_Running Yes
    field Seconds_Behind_Source 0
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Source_Server_Id 2
    field SQL_Delay 0
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MySQL
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Server_Id 1
    field Host
    field Port 3306
    field Dump_Host 192.0.2.10:42656
one-direction:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Server_id 2
    field Host 192.0.2.11
    field Port 3306
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.10 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.10
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Yes
    field Slave_SQL_Running Yes
    field Seconds_Behind_Master 0
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Master_Server_Id 1
    field SQL_Delay 0
    field Server_id 1
    field Host 192.0.2.10
    field Port 3306
passive:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.11 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value ON
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.11
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Yes
    field Slave_SQL_Running Yes
    field Seconds_Behind_Master 0
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Master_Server_Id 2
    field SQL_Delay 0
    field Server_id 2
    field Host 192.0.2.11
    field Port 3306
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.10 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.10
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Yes
    field Slave_SQL_Running Yes
    field Seconds_Behind_Master 0
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Master_Server_Id 1
    field SQL_Delay 0
    field Server_id 1
    field Host 192.0.2.10
    field Port 3306
primary-just-started:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.11 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.11
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Connecting
    field Slave_SQL_Running Yes
    field Seconds_Behind_Master NULL
    field Last_IO_Errno 2003
    field Last_SQL_Errno 0
    field Master_Server_Id 2
    field SQL_Delay 0
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
primary-stopped:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.11 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.11
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Connecting
    field Slave_SQL_Running Yes
    field Seconds_Behind_Master NULL
    field Last_IO_Errno 2003
    field Last_SQL_Errno 0
    field Master_Server_Id 2
    field SQL_Delay 0
  b: |
    server stopped
    unit mariadb.service
    flavour MariaDB
read-only:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.11 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.11
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Yes
    field Slave_SQL_Running Yes
    field Seconds_Behind_Master 0
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Master_Server_Id 2
    field SQL_Delay 0
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value ON
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Server_id 1
    field Host 192.0.2.10
    field Port 3306
replica-stopped:
  a: |
    server stopped
    unit mariadb.service
    flavour MariaDB
    source 192.0.2.11 3306
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Server_id 1
    field Host 192.0.2.10
    field Port 3306
second-primary:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Server_id 2
    field Host 192.0.2.11
    field Port 3306
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
standalone:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
swapped:
  a: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.11 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value OFF
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.11
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Yes
    field Slave_SQL_Running Yes
    field Seconds_Behind_Master 0
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Master_Server_Id 2
    field SQL_Delay 0
    field Server_id 2
    field Host 192.0.2.11
    field Port 3306
  b: |
    server running
    logfile /var/log/mysql/error.log
    flavour MariaDB
    source 192.0.2.10 3306
    field Variable_name port
    field Value 3306
    field Variable_name read_only
    field Value ON
    field Variable_name wsrep_cluster_address
    field Value
    field Variable_name wsrep_on
    field Value OFF
    field Variable_name wsrep_cluster_size
    field Value 0
    field Variable_name wsrep_cluster_status
    field Value Disconnected
    field Variable_name wsrep_local_index
    field Value 18446744073709551615
    field Master_Host 192.0.2.10
    field Master_Port 3306
    field Connect_Retry 60
    field Slave_IO_Running Yes
    field Slave_SQL_Running Yes
    field Seconds_Behind_Master 0
    field Last_IO_Errno 0
    field Last_SQL_Errno 0
    field Master_Server_Id 1
    field SQL_Delay 0
    field Server_id 1
    field Host 192.0.2.10
    field Port 3306
