"""Build measured recovery times for forecasts."""

from blackstart.predict.forecast.predict import forecast


def returns(known, occasion):
    return {item.subject: item for item in forecast(known, occasion).returns}


def measuring(past, **seen):
    changed = {name.replace("_", "/"): it for name, it in seen.items()}
    measured = past.measured.model_copy(update={"seen": past.measured.seen | changed})
    return past.model_copy(update={"measured": measured})
