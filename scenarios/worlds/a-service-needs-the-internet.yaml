# A service of the rack works only while its host has the internet (docs/how-to/internet.md):
#
#   blackstart drill --simulated --world scenarios/worlds/a-service-needs-the-internet.yaml \
#       -k 'test_internet_outage[app1]'

needs_internet: [service/app]
