"""The style sheet of the status page, in addition to the one that all pages share."""

STYLE = """
body { max-width: 68rem }
.site + .site { margin-top: 3.5rem }
.top { display: flex; flex-wrap: wrap; justify-content: space-between; align-items: baseline;
  gap: 0 1rem; margin: .25rem 0 .75rem }
.top b { font-size: 1.25rem; min-width: 0 }
[data-verdict=pass] { --state: var(--pass); --solid: var(--pass-solid); --icon: "\\2713" }
[data-verdict=fail] { --state: var(--fail); --solid: var(--fail-solid); --icon: "\\2715" }
[data-verdict=unproven] { --state: var(--unproven); --solid: var(--unproven-solid); --icon: "?" }
[data-verdict=none] { --state: var(--faint); --solid: var(--line); --icon: "\\2013" }
.banner { background: var(--solid); color: #fff; border-radius: .75rem; padding: 1.25rem 1.5rem }
.banner[data-verdict=unproven] { color: #231a00 }
.banner h1 { margin: 0; font-size: 1.625rem }
.banner h1 span { color: inherit; background: none; border: 2px solid; vertical-align: .15em }
.banner p { margin: .5rem 0 0 }
.banner code { background: #0002 } .banner :is(code, .step > b) { color: inherit }
.card { background: var(--paper); border: 1px solid var(--line); border-radius: .75rem }
.tiles { display: grid; gap: .75rem; margin-top: .75rem;
  grid-template-columns: repeat(auto-fit, minmax(min(100%, 16rem), 1fr)) }
.tile { padding: .875rem 1rem; border-top: .25rem solid var(--solid); display: flex;
  flex-direction: column }
.tile h2 { margin: 0; font-size: 1.125rem }
.tile p { margin: .125rem 0 0 }
.state { color: var(--state); font-weight: 600 }
.state::before, .methods dd:first-of-type::before { content: var(--icon); margin-right: .35em }
.methods { display: grid; grid-template-columns: repeat(auto-fit, minmax(4.5rem, 1fr));
  gap: .375rem; margin: auto 0 0; padding-top: .75rem; font-size: .75rem }
.methods:has(> :nth-child(4)) { grid-template-columns: repeat(auto-fit, minmax(6.75rem, 1fr)) }
.methods div { padding: .3rem .45rem; border-radius: .375rem; background: var(--band);
  border: 1px solid transparent; color: var(--faint); min-height: 4.125rem }
.methods [data-verdict=none] { background: none; border: 1px dashed var(--line) }
.methods .decides { border-color: var(--state) }
.methods dt { color: var(--ink); font-weight: 600; font-size: .8125rem }
.methods dd { margin: 0 } .methods dd:first-of-type { color: var(--state) }
.rows > * { padding: .75rem 1rem; margin: 0 } .rows > * + * { border-top: 1px solid var(--line) }
.rows h3 { margin: 0; font-size: .9375rem } .rows p { margin: .125rem 0 0 }
.run { display: grid; gap: .375rem 1.5rem; align-items: center;
  grid-template-columns: minmax(0, 6fr) minmax(0, 6fr) minmax(0, 5fr) }
.run a { font-size: .875rem }
.run > p { grid-column: 1 / -1; font-size: .875rem }
.run svg.bar { max-width: none; height: .375rem; margin-bottom: 0 }
.run .took { font-size: .875rem; color: var(--faint) }
.run .took b { font-size: 1rem } .run .took b:not(.fail) { color: var(--ink) }
.strip { display: flex; gap: 2px; height: 1.625rem; align-items: end }
.strip span { flex: 1; height: 70%; border-radius: 3px; background: var(--band) }
.strip [data-verdict] { background: var(--solid) }
.strip [data-verdict=fail] { height: 100% } .strip [data-verdict=unproven] { height: 40% }
[data-verdict] > .tag, .run .tag { color: var(--state); margin-right: .25em }
.answers { display: grid; grid-template-columns: 3.75rem minmax(0, 1fr); gap: .375rem .5rem;
  margin: .75rem 0 .5rem; padding: .75rem 1rem; font-size: .9375rem }
.answers dt { color: var(--faint) } .answers dd, .answers p { margin: 0 }
.services { display: grid; gap: .625rem 1rem; padding: .875rem 1rem; margin-top: .5rem;
  grid-template-columns: repeat(auto-fill, minmax(min(100%, 19rem), 1fr)) }
.service p { margin: 0 }
.stale [data-verdict=pass] { --state: var(--faint); --solid: var(--line) }
.site > details { margin-top: .75rem }
footer { margin-top: 2rem }
@media (max-width: 44rem) { .run { grid-template-columns: minmax(0, 1fr) }
  .banner { padding: 1rem } .banner h1 { font-size: 1.3125rem } }
"""
