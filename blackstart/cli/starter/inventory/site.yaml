# yaml-language-server: $schema=schema.json
# An example for --simulated, with addresses that are reserved for documentation (RFC 5737).
# Before any other run, delete this file and generate the inventory of your own site:
#   blackstart discover --host root@HOST -o inventory/site.yaml
site: example  # a drill changes nothing unless you pass this name to --arm
domain: example.test
nodes:
  server:
    address: 192.0.2.10
    role: hypervisor
    api: libvirt
    may_break:  # any other fault is refused; on your own site, keep the dates near
      reboot: {until: 2099-12-31}
guests:
  app:
    node: server
    address: 192.0.2.20
    mac: "52:54:00:00:00:20"
    ssh: true
    may_break:
      hidden-page: {until: 2099-12-31}  # the custom fault in faults/hidden_page.py
dns:
  servers: {resolver: {address: 192.0.2.10, host: server}}
  names: {app.example.test: {addresses: [192.0.2.20]}}
compose:
  web: {host: app, directory: /srv/app, services: [nginx]}
services:
  website: {http: "http://192.0.2.20/", host: app}
