# The output of etcd.sh for real members of etcd 3.4.23 on loopback.
healthy: |
  instance process
  has-peers
  name a
  members-status 0
  members HTTP/1.1 200 OK
  members X-Etcd-Cluster-Id: 8b921191855d1e99
  members [{"id":6323353436414611491,"peerURLs":["http://127.0.0.12:2380"],"name":"b","clientURLs":["http://127.0.0.12:2379"]},{"id":10264767788642791095,"peerURLs":["http://127.0.0.13:2380"],"name":"c","clientURLs":["http://127.0.0.13:2379"]},{"id":12058924181487057468,"peerURLs":["http://127.0.0.11:2380"],"name":"a","clientURLs":["http://127.0.0.11:2379"]}]
  metrics-status 0
  metrics HTTP/1.1 200 OK
  metrics etcd_network_active_peers{Local="a759e7a6f2e77a3c",Remote="57c11072a6bd1023"} 1
  metrics etcd_network_active_peers{Local="a759e7a6f2e77a3c",Remote="8e73c7eb2feceeb7"} 1
  metrics etcd_server_has_leader 1
  metrics etcd_server_id{server_id="a759e7a6f2e77a3c"} 1
  metrics etcd_server_proposals_applied_total 12
  metrics etcd_server_proposals_committed_total 12
  health-status 0
  health HTTP/1.1 200 OK
  health {"health":"true"}
  raft-status 0
  raft HTTP/1.1 200 OK
  raft "raft.status": {"id":"a759e7a6f2e77a3c","term":3,"vote":"a759e7a6f2e77a3c","commit":13,"lead":"a759e7a6f2e77a3c","raftState":"StateLeader","applied":13,"progress":{"57c11072a6bd1023":{"match":13,"next":14,"state":"StateReplicate"},"8e73c7eb2feceeb7":{"match":13,"next":14,"state":"StateReplicate"},"a759e7a6f2e77a3c":{"match":13,"next":14,"state":"StateReplicate"}},"leadtransferee":"0"}
healthy-b: |
  instance process
  has-peers
  name b
  members-status 0
  members HTTP/1.1 200 OK
  members X-Etcd-Cluster-Id: 8b921191855d1e99
  members [{"id":6323353436414611491,"peerURLs":["http://127.0.0.12:2380"],"name":"b","clientURLs":["http://127.0.0.12:2379"]},{"id":10264767788642791095,"peerURLs":["http://127.0.0.13:2380"],"name":"c","clientURLs":["http://127.0.0.13:2379"]},{"id":12058924181487057468,"peerURLs":["http://127.0.0.11:2380"],"name":"a","clientURLs":["http://127.0.0.11:2379"]}]
  metrics-status 0
  metrics HTTP/1.1 200 OK
  metrics etcd_network_active_peers{Local="57c11072a6bd1023",Remote="8e73c7eb2feceeb7"} 1
  metrics etcd_network_active_peers{Local="57c11072a6bd1023",Remote="a759e7a6f2e77a3c"} 1
  metrics etcd_server_has_leader 1
  metrics etcd_server_id{server_id="57c11072a6bd1023"} 1
  metrics etcd_server_proposals_applied_total 13
  metrics etcd_server_proposals_committed_total 13
  health-status 0
  health HTTP/1.1 200 OK
  health {"health":"true"}
alarm: |
  instance process
  has-peers
  name a
  members-status 0
  members HTTP/1.1 200 OK
  members X-Etcd-Cluster-Id: 8b921191855d1e99
  members [{"id":6323353436414611491,"peerURLs":["http://127.0.0.12:2380"],"name":"b","clientURLs":["http://127.0.0.12:2379"]},{"id":10264767788642791095,"peerURLs":["http://127.0.0.13:2380"],"name":"c","clientURLs":["http://127.0.0.13:2379"]},{"id":12058924181487057468,"peerURLs":["http://127.0.0.11:2380"],"name":"a","clientURLs":["http://127.0.0.11:2379"]}]
  metrics-status 0
  metrics HTTP/1.1 200 OK
  metrics etcd_network_active_peers{Local="a759e7a6f2e77a3c",Remote="57c11072a6bd1023"} 1
  metrics etcd_network_active_peers{Local="a759e7a6f2e77a3c",Remote="8e73c7eb2feceeb7"} 1
  metrics etcd_server_has_leader 1
  metrics etcd_server_id{server_id="a759e7a6f2e77a3c"} 1
  metrics etcd_server_proposals_applied_total 15
  metrics etcd_server_proposals_committed_total 15
  health-status 0
  health HTTP/1.1 503 Service Unavailable
  health {"health":"false"}
  alarms-status 0
  alarms HTTP/1.1 200 OK
  alarms {"header":{"cluster_id":"10057120234577141401","member_id":"12058924181487057468","revision":"1","raft_term":"3"},"version":"3.4.23","dbSize":"20480","leader":"12058924181487057468","raftIndex":"15","raftTerm":"3","raftAppliedIndex":"15","errors":["memberID:12058924181487057468 alarm:NOSPACE "],"dbSizeInUse":"16384"}
  raft-status 0
  raft HTTP/1.1 200 OK
  raft "raft.status": {"id":"a759e7a6f2e77a3c","term":3,"vote":"a759e7a6f2e77a3c","commit":15,"lead":"a759e7a6f2e77a3c","raftState":"StateLeader","applied":15,"progress":{"57c11072a6bd1023":{"match":15,"next":16,"state":"StateReplicate"},"8e73c7eb2feceeb7":{"match":15,"next":16,"state":"StateReplicate"},"a759e7a6f2e77a3c":{"match":15,"next":16,"state":"StateReplicate"}},"leadtransferee":"0"}
learner-and-c-down: |
  instance process
  has-peers
  name a
  members-status 0
  members HTTP/1.1 200 OK
  members X-Etcd-Cluster-Id: 8b921191855d1e99
  members [{"id":6323353436414611491,"peerURLs":["http://127.0.0.12:2380"],"name":"b","clientURLs":["http://127.0.0.12:2379"]},{"id":10264767788642791095,"peerURLs":["http://127.0.0.13:2380"],"name":"c","clientURLs":["http://127.0.0.13:2379"]},{"id":12058924181487057468,"peerURLs":["http://127.0.0.11:2380"],"name":"a","clientURLs":["http://127.0.0.11:2379"]},{"id":17047396713724514659,"peerURLs":["http://127.0.0.14:2380"],"isLearner":true,"name":"d","clientURLs":["http://127.0.0.14:2379"]}]
  metrics-status 0
  metrics HTTP/1.1 200 OK
  metrics etcd_network_active_peers{Local="a759e7a6f2e77a3c",Remote="57c11072a6bd1023"} 1
  metrics etcd_network_active_peers{Local="a759e7a6f2e77a3c",Remote="8e73c7eb2feceeb7"} 0
  metrics etcd_network_active_peers{Local="a759e7a6f2e77a3c",Remote="ec9484fd7ab61163"} 1
  metrics etcd_server_has_leader 1
  metrics etcd_server_id{server_id="a759e7a6f2e77a3c"} 1
  metrics etcd_server_proposals_applied_total 21
  metrics etcd_server_proposals_committed_total 21
  health-status 0
  health HTTP/1.1 200 OK
  health {"health":"true"}
  raft-status 0
  raft HTTP/1.1 200 OK
  raft "raft.status": {"id":"a759e7a6f2e77a3c","term":3,"vote":"a759e7a6f2e77a3c","commit":22,"lead":"a759e7a6f2e77a3c","raftState":"StateLeader","applied":22,"progress":{"57c11072a6bd1023":{"match":22,"next":23,"state":"StateReplicate"},"8e73c7eb2feceeb7":{"match":20,"next":21,"state":"StateProbe"},"a759e7a6f2e77a3c":{"match":22,"next":23,"state":"StateReplicate"},"ec9484fd7ab61163":{"match":22,"next":23,"state":"StateReplicate"}},"leadtransferee":"0"}
c-down: |
  instance process
  has-peers
  name a
  members-status 0
  members HTTP/1.1 200 OK
  members X-Etcd-Cluster-Id: 8b921191855d1e99
  members [{"id":6323353436414611491,"peerURLs":["http://127.0.0.12:2380"],"name":"b","clientURLs":["http://127.0.0.12:2379"]},{"id":10264767788642791095,"peerURLs":["http://127.0.0.13:2380"],"name":"c","clientURLs":["http://127.0.0.13:2379"]},{"id":12058924181487057468,"peerURLs":["http://127.0.0.11:2380"],"name":"a","clientURLs":["http://127.0.0.11:2379"]}]
  metrics-status 0
  metrics HTTP/1.1 200 OK
  metrics etcd_network_active_peers{Local="a759e7a6f2e77a3c",Remote="57c11072a6bd1023"} 1
  metrics etcd_network_active_peers{Local="a759e7a6f2e77a3c",Remote="8e73c7eb2feceeb7"} 0
  metrics etcd_network_active_peers{Local="a759e7a6f2e77a3c",Remote="ec9484fd7ab61163"} 0
  metrics etcd_server_has_leader 1
  metrics etcd_server_id{server_id="a759e7a6f2e77a3c"} 1
  metrics etcd_server_proposals_applied_total 27
  metrics etcd_server_proposals_committed_total 27
  health-status 0
  health HTTP/1.1 200 OK
  health {"health":"true"}
  raft-status 0
  raft HTTP/1.1 200 OK
  raft "raft.status": {"id":"a759e7a6f2e77a3c","term":3,"vote":"a759e7a6f2e77a3c","commit":28,"lead":"a759e7a6f2e77a3c","raftState":"StateLeader","applied":28,"progress":{"57c11072a6bd1023":{"match":28,"next":29,"state":"StateReplicate"},"8e73c7eb2feceeb7":{"match":26,"next":27,"state":"StateProbe"},"a759e7a6f2e77a3c":{"match":28,"next":29,"state":"StateReplicate"}},"leadtransferee":"0"}
no-quorum: |
  instance process
  has-peers
  name a
  members-status 0
  members HTTP/1.1 200 OK
  members X-Etcd-Cluster-Id: 8b921191855d1e99
  members [{"id":6323353436414611491,"peerURLs":["http://127.0.0.12:2380"],"name":"b","clientURLs":["http://127.0.0.12:2379"]},{"id":10264767788642791095,"peerURLs":["http://127.0.0.13:2380"],"name":"c","clientURLs":["http://127.0.0.13:2379"]},{"id":12058924181487057468,"peerURLs":["http://127.0.0.11:2380"],"name":"a","clientURLs":["http://127.0.0.11:2379"]}]
  metrics-status 0
  metrics HTTP/1.1 200 OK
  metrics etcd_network_active_peers{Local="a759e7a6f2e77a3c",Remote="57c11072a6bd1023"} 0
  metrics etcd_network_active_peers{Local="a759e7a6f2e77a3c",Remote="8e73c7eb2feceeb7"} 0
  metrics etcd_network_active_peers{Local="a759e7a6f2e77a3c",Remote="ec9484fd7ab61163"} 0
  metrics etcd_server_has_leader 0
  metrics etcd_server_id{server_id="a759e7a6f2e77a3c"} 1
  metrics etcd_server_proposals_applied_total 28
  metrics etcd_server_proposals_committed_total 28
starting-alone: |
  instance process
  has-peers
  name a
  members-status 0
  members HTTP/1.1 200 OK
  members X-Etcd-Cluster-Id: 8b921191855d1e99
  members [{"id":6323353436414611491,"peerURLs":["http://127.0.0.12:2380"],"name":"b","clientURLs":["http://127.0.0.12:2379"]},{"id":10264767788642791095,"peerURLs":["http://127.0.0.13:2380"],"name":"c","clientURLs":["http://127.0.0.13:2379"]},{"id":12058924181487057468,"peerURLs":["http://127.0.0.11:2380"],"name":"a","clientURLs":["http://127.0.0.11:2379"]}]
  metrics-status 28
single: |
  instance process
  has-peers
  name a
  members-status 0
  members HTTP/1.1 200 OK
  members X-Etcd-Cluster-Id: 8b921191855d1e99
  members [{"id":12058924181487057468,"peerURLs":["http://127.0.0.11:2380"],"name":"a","clientURLs":["http://127.0.0.11:2379"]}]
  metrics-status 0
  metrics HTTP/1.1 200 OK
  metrics etcd_server_has_leader 1
  metrics etcd_server_id{server_id="a759e7a6f2e77a3c"} 1
  metrics etcd_server_proposals_applied_total 32
  metrics etcd_server_proposals_committed_total 32
  health-status 0
  health HTTP/1.1 200 OK
  health {"health":"true"}
  raft-status 0
  raft HTTP/1.1 200 OK
  raft "raft.status": {"id":"a759e7a6f2e77a3c","term":12,"vote":"a759e7a6f2e77a3c","commit":33,"lead":"a759e7a6f2e77a3c","raftState":"StateLeader","applied":33,"progress":{"a759e7a6f2e77a3c":{"match":33,"next":34,"state":"StateReplicate"}},"leadtransferee":"0"}
