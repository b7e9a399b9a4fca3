ignores_alarm: [a2]
