/**
 * The style sheet and the script that are embedded in the HTML failure report.
 */

/** The style sheet, which follows the system's light or dark color scheme. */
export const STYLE = `
:root { color-scheme: light dark; --ink: #1c2733; --dim: #6b7785; --paper: #fff; --bad: #c62828;
  --late: #b26a00; --good: #1f6fb2; --response: #2e7d51; --line: #c9d2db }
@media (prefers-color-scheme: dark) { :root { --ink: #e6ebf0; --dim: #93a0ad; --paper: #14191f;
  --bad: #ff6b62; --late: #ffb74d; --good: #6db3f2; --response: #74c69d; --line: #3a4552 } }
body { font: 15px/1.5 system-ui, sans-serif; color: var(--ink); background: var(--paper); margin: 0 }
main { max-width: 1900px; margin: 0 auto; padding: 24px }
h1 { font-size: 22px; margin: 0 0 8px }
ol { padding-left: 20px; max-width: 1100px } li { margin: 4px 0 } .dim { color: var(--dim) }
details { max-width: 1100px } summary { cursor: pointer; font-weight: 600 } details p { margin: 6px 0 }
code, kbd { background: color-mix(in srgb, var(--line) 40%, transparent); padding: 1px 6px; border-radius: 4px }
.controls { position: sticky; top: 0; background: var(--paper); padding: 8px 0; margin: 0; border-bottom: 1px solid var(--line) }
.controls output { display: block; min-height: 3em; white-space: pre-line; color: var(--dim) }
input { width: 320px; vertical-align: middle }
.pair { display: flex; flex-wrap: wrap; gap: 24px; align-items: flex-start } figure { margin: 0; max-width: 100%; overflow-x: auto }
pre { font-size: 12px; color: var(--dim) }
figcaption { font-weight: 600; margin: 12px 0 } .failing figcaption { color: var(--bad) } .passing figcaption { color: var(--response) }
@media (pointer: coarse) { .keys { display: none } }
.legend span { margin-right: 16px; white-space: nowrap }
.legend .request { color: var(--good) } .legend .response { color: var(--response) }
.legend .lost { color: var(--bad) } .legend .late, .legend .duplicate { color: var(--late) }
svg { max-width: 100%; height: auto } text { font: 12px ui-monospace, Menlo, Consolas, monospace; fill: var(--ink); white-space: pre }
.name { text-anchor: middle; font-weight: 600 } .time { text-anchor: end } .time, .aside, .gap text, .skip text { fill: var(--dim) }
.label rect { fill: var(--paper); opacity: .92 }
.process { stroke: var(--dim); stroke-width: 1 } .database { stroke: var(--line); stroke-width: 5 }
.step > line { stroke: var(--good); stroke-width: 1.6 } .step > path { fill: var(--good) }
.gap > line, .skip > line { stroke: var(--dim); stroke-width: 1; stroke-dasharray: 2 5 }
.response > line { stroke: var(--response) } .response > path { fill: var(--response) }
.lost > line { stroke: var(--bad); stroke-dasharray: 6 4 } .step .cross { fill: var(--bad); text-anchor: middle; font-size: 18px }
.faulted > line { stroke-width: 4 } .faulted text { font-weight: 700 }
.late > line, .duplicate > line { stroke: var(--late) } .late > path, .duplicate > path { fill: var(--late) }
.lost text { fill: var(--bad) } .late text, .duplicate text { fill: var(--late) } .emit text, .workflow text { fill: var(--good) }
circle { fill: var(--dim) } .commit circle { fill: var(--paper); stroke: var(--response); stroke-width: 3 }
.crash text, .pause text, .jump text, .fault text { fill: var(--bad) } .pause circle, .jump circle, .fault circle { fill: var(--bad) }
.violation > line { stroke: var(--bad); stroke-width: 2 } .violation text { fill: var(--bad); font-weight: 600 }
.later { opacity: .08 }
/* On phones the diagram keeps its size and scrolls. In print the step controls are hidden. */
@media (max-width: 700px) { main { padding: 12px } svg { max-width: none } input { width: 100% } }
@media print { :root { color-scheme: light } .controls { display: none } .pair { display: block }
  .later { opacity: 1 } figure { break-before: page; overflow: visible } }
`

/**
 * The script for the step slider. Each step is a point in time in the failing run, and both
 * diagrams are shown up to that time.
 */
export const SCRIPT = `
const slider = document.getElementById('step')
const details = document.getElementById('step-details')
const steps = [...document.querySelectorAll('.step')]
const at = (step) => Number(step.dataset.us)
const times = [...new Set([...document.querySelectorAll('.failing .step')].map(at))].sort((a, b) => a - b)
slider.max = Math.max(0, times.length - 1)
slider.value = slider.max
function show() {
  const now = times[Number(slider.value)] ?? 0
  for (const step of steps) step.classList.toggle('later', at(step) > now)
  const here = steps.filter((step) => at(step) === now && step.closest('.failing'))
  const texts = here.flatMap((step) => step.querySelector('title')?.textContent ?? [])
  details.textContent = (now / 1000).toFixed(1) + ' ms  ' + texts.join(String.fromCharCode(10))
}
slider.addEventListener('input', show)
document.addEventListener('keydown', (event) => {
  const by = { ArrowLeft: -1, ArrowRight: 1, Home: -Infinity, End: Infinity }[event.key]
  if (by === undefined) return
  event.preventDefault()
  slider.value = Math.min(times.length - 1, Math.max(0, Number(slider.value) + by))
  show()
})
show()
`
