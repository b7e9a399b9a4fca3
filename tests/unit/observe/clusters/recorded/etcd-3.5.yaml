# The output of etcd.sh for real members of etcd 3.5.16 on loopback.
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
  metrics etcd_server_proposals_applied_total 9
  metrics etcd_server_proposals_committed_total 9
  health-status 0
  health HTTP/1.1 200 OK
  health {"health":"true","reason":""}
  raft-status 0
  raft HTTP/1.1 200 OK
  raft "raft.status": {"id":"a759e7a6f2e77a3c","term":3,"vote":"a759e7a6f2e77a3c","commit":9,"lead":"a759e7a6f2e77a3c","raftState":"StateLeader","applied":9,"progress":{"57c11072a6bd1023":{"match":9,"next":10,"state":"StateReplicate"},"8e73c7eb2feceeb7":{"match":9,"next":10,"state":"StateReplicate"},"a759e7a6f2e77a3c":{"match":9,"next":10,"state":"StateReplicate"}},"leadtransferee":"0"}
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
  metrics etcd_server_proposals_applied_total 9
  metrics etcd_server_proposals_committed_total 9
  health-status 0
  health HTTP/1.1 200 OK
  health {"health":"true","reason":""}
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
  metrics etcd_server_proposals_applied_total 10
  metrics etcd_server_proposals_committed_total 10
  health-status 0
  health HTTP/1.1 503 Service Unavailable
  health {"health":"false","reason":"ALARM NOSPACE"}
  alarms-status 0
  alarms HTTP/1.1 200 OK
  alarms {"header":{"cluster_id":"10057120234577141401", "member_id":"12058924181487057468", "revision":"1", "raft_term":"3"}, "version":"3.5.16", "dbSize":"20480", "leader":"12058924181487057468", "raftIndex":"10", "raftTerm":"3", "raftAppliedIndex":"10", "errors":["memberID:12058924181487057468 alarm:NOSPACE "], "dbSizeInUse":"16384"}
  raft-status 0
  raft HTTP/1.1 200 OK
  raft "raft.status": {"id":"a759e7a6f2e77a3c","term":3,"vote":"a759e7a6f2e77a3c","commit":10,"lead":"a759e7a6f2e77a3c","raftState":"StateLeader","applied":10,"progress":{"57c11072a6bd1023":{"match":10,"next":11,"state":"StateReplicate"},"8e73c7eb2feceeb7":{"match":10,"next":11,"state":"StateReplicate"},"a759e7a6f2e77a3c":{"match":10,"next":11,"state":"StateReplicate"}},"leadtransferee":"0"}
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
  metrics etcd_server_proposals_applied_total 13
  metrics etcd_server_proposals_committed_total 13
  health-status 0
  health HTTP/1.1 200 OK
  health {"health":"true","reason":""}
  raft-status 0
  raft HTTP/1.1 200 OK
  raft "raft.status": {"id":"a759e7a6f2e77a3c","term":3,"vote":"a759e7a6f2e77a3c","commit":13,"lead":"a759e7a6f2e77a3c","raftState":"StateLeader","applied":13,"progress":{"8e73c7eb2feceeb7":{"match":13,"next":14,"state":"StateProbe"},"a759e7a6f2e77a3c":{"match":13,"next":14,"state":"StateReplicate"},"ec9484fd7ab61163":{"match":13,"next":14,"state":"StateReplicate"},"57c11072a6bd1023":{"match":13,"next":14,"state":"StateReplicate"}},"leadtransferee":"0"}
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
  metrics etcd_server_proposals_applied_total 15
  metrics etcd_server_proposals_committed_total 15
  health-status 0
  health HTTP/1.1 200 OK
  health {"health":"true","reason":""}
  raft-status 0
  raft HTTP/1.1 200 OK
  raft "raft.status": {"id":"a759e7a6f2e77a3c","term":3,"vote":"a759e7a6f2e77a3c","commit":15,"lead":"a759e7a6f2e77a3c","raftState":"StateLeader","applied":15,"progress":{"57c11072a6bd1023":{"match":15,"next":16,"state":"StateReplicate"},"8e73c7eb2feceeb7":{"match":15,"next":16,"state":"StateProbe"},"a759e7a6f2e77a3c":{"match":15,"next":16,"state":"StateReplicate"}},"leadtransferee":"0"}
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
  metrics etcd_server_proposals_applied_total 15
  metrics etcd_server_proposals_committed_total 15
starting-alone: |
  instance process
  has-peers
  name a
  members-status 0
  members HTTP/1.1 200 OK
  members X-Etcd-Cluster-Id: 8b921191855d1e99
  members [{"id":6323353436414611491,"peerURLs":["http://127.0.0.12:2380"],"name":"b","clientURLs":["http://127.0.0.12:2379"]},{"id":10264767788642791095,"peerURLs":["http://127.0.0.13:2380"],"name":"c","clientURLs":["http://127.0.0.13:2379"]},{"id":12058924181487057468,"peerURLs":["http://127.0.0.11:2380"],"name":"a","clientURLs":["http://127.0.0.11:2379"]},{"id":17047396713724514659,"peerURLs":["http://127.0.0.14:2380"],"isLearner":true,"name":"d","clientURLs":["http://127.0.0.14:2379"]}]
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
  metrics etcd_server_proposals_applied_total 19
  metrics etcd_server_proposals_committed_total 19
  health-status 0
  health HTTP/1.1 200 OK
  health {"health":"true","reason":""}
  raft-status 0
  raft HTTP/1.1 200 OK
  raft "raft.status": {"id":"a759e7a6f2e77a3c","term":4,"vote":"a759e7a6f2e77a3c","commit":19,"lead":"a759e7a6f2e77a3c","raftState":"StateLeader","applied":19,"progress":{"a759e7a6f2e77a3c":{"match":19,"next":20,"state":"StateReplicate"}},"leadtransferee":"0"}
