site: home
domain: home.arpa
hold: 3s
ssh: {user: root, key: "file:/srv/home/keys/id", known_hosts: "file:/srv/home/keys/known_hosts"}
nodes:
  home: {address: 192.0.2.10, role: host, may_break: {service-restart: {until: 2027-03-01, units: [nginx]}}}
