version/: {version: 3.7.0, subversion: "17931-g.0", capabilities: [networks-management]}
users/?op=whoami: {is_superuser: true, username: admin}
reservedips/: []
ipaddresses/:
  - {ip: 192.0.2.31, alloc_type: 1, alloc_type_name: Sticky, subnet: {id: 1}, interface_set: [{mac_address: "bc:24:11:00:00:31"}]}
machines/: []
devices/:
  - system_id: dag6mk
    hostname: web
    fqdn: web.lab.test
    interface_set:
      - {name: eth0, mac_address: "bc:24:11:00:00:31", links: [{id: 3, mode: static, ip_address: 192.0.2.31, subnet: {id: 1}}]}
subnets/:
  - {id: 1, name: 192.0.2.0/24, cidr: 192.0.2.0/24, managed: true, gateway_ip: 192.0.2.1, dns_servers: [],
     vlan: {id: 5001, dhcp_on: true, primary_rack: bw344m, secondary_rack: null}}
subnets/1/?op=reserved_ip_ranges:
  - {start: 192.0.2.1, end: 192.0.2.1, purpose: [gateway-ip], num_addresses: 1}
  - {start: 192.0.2.150, end: 192.0.2.199, purpose: [dynamic], num_addresses: 50}
dnsresources/:
  - id: -1
    fqdn: web.lab.test
    ip_addresses: null
    resource_records: [{rrtype: A, rrdata: 192.0.2.31, system_id: dag6mk, node_type: 1, dnsresource_id: null, ttl: null}]
domains/: [{id: 0, name: lab.test, authoritative: true}]
rackcontrollers/:
  - system_id: bw344m
    hostname: maas
    service_set:
      - {name: rackd, status: running, status_info: ""}
      - {name: tftp, status: running, status_info: ""}
      - {name: http, status: running, status_info: ""}
      - {name: dhcpd, status: running, status_info: ""}
      - {name: dhcpd6, status: "off", status_info: ""}
      - {name: ntp_rack, status: running, status_info: ""}
      - {name: dns_rack, status: running, status_info: ""}
      - {name: proxy_rack, status: running, status_info: ""}
      - {name: syslog_rack, status: running, status_info: ""}
      - {name: agent, status: running, status_info: ""}
boot-resources/:
  - {id: 1, name: ubuntu/noble, architecture: amd64/hwe-24.04, type: Synced}
boot-resources/1/:
  {id: 1, name: ubuntu/noble, architecture: amd64/hwe-24.04, type: Synced,
   sets: {"20260105": {version: "20260105", size: 600000000, complete: true}}}
boot-resources/?op=is_importing: false
maas/?op=get_config: true
events/?op=query: {count: 0, events: []}
