restore_policy: {a1: LastState}
