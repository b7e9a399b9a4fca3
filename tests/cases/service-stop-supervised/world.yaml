watched: [snap.maas.pebble.service]
