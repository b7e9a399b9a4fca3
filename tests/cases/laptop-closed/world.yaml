suspended: [8.5, 100]
