stops_in: {a2: 100}
