ups_ignores_cut: true
