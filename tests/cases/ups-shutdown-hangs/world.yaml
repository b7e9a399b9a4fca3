stops_in: {a2: 600}
