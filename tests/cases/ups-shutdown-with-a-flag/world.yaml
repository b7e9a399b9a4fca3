ups_flag: [a2]
