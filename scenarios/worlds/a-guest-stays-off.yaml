# What a simulated site does wrong (docs/how-to/simulated.md). On the rack, a drill then fails:
#
#   blackstart drill --simulated --world scenarios/worlds/a-guest-stays-off.yaml

# The guest does not start again after its node went down, although it is set to.
never_returns: [docker1]
