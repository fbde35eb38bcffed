/**
 * The style sheet for SVG diagrams. It follows the reader's light or dark preference and is always
 * light in print.
 *
 * Every text color has a contrast ratio of at least 4.5:1 against its background. Color is never
 * the only signal: dots distinguish events from calls, italics mark observed values, and labels
 * mark violated and undeclared edges.
 */

interface Palette {
  readonly background: string
  readonly node: string
  readonly border: string
  readonly text: string
  readonly faint: string
  readonly call: string
  readonly event: string
  readonly observed: string
  readonly error: string
}

const light: Palette = {
  background: '#fbfaf7',
  node: '#ffffff',
  border: '#cfcabd',
  text: '#1d2326',
  faint: '#5d6468',
  call: '#0b5c8a',
  event: '#7a4a06',
  observed: '#2b6a3f',
  error: '#b3261e',
}

const dark: Palette = {
  background: '#14181b',
  node: '#1d2327',
  border: '#454e54',
  text: '#eceae4',
  faint: '#a5adb1',
  call: '#6cc0ee',
  event: '#e5b264',
  observed: '#8fd0a4',
  error: '#ff8f85',
}

const BASE_RULES = `
text { font-family: ui-sans-serif, system-ui, 'Segoe UI', 'DejaVu Sans', sans-serif; }
.mono { font-family: ui-monospace, SFMono-Regular, Menlo, Consolas, 'DejaVu Sans Mono', monospace; }
.title { font-size: 20px; font-weight: 650; }
.name { font-size: 14px; font-weight: 650; }
.small { font-size: 11px; }
.small.name { font-size: 11px; }
.observed { font-style: italic; }
.edge { fill: none; stroke-width: 2; stroke-linecap: round; }
.event .edge { stroke-width: 2.4; stroke-dasharray: 1 5; }
.unused .edge { stroke-width: 1.4; opacity: .7; }
.used .edge { stroke-width: 3.2; }
.undeclared .edge { stroke-dasharray: 7 5; }
.node { stroke-width: 1.2; }
.external .node { stroke-dasharray: 5 4; }
.unknown .node { stroke-dasharray: 2 4; }
.team .node { stroke-width: 2.4; }
`

/** The CSS embedded in every SVG diagram. */
export const style: string = `${BASE_RULES}${colorRules(light)}
@media (prefers-color-scheme: dark) {${colorRules(dark)}}
@media print {${colorRules({ ...light, background: '#ffffff' })}}
`

function colorRules({
  background,
  node,
  border,
  text,
  faint,
  call,
  event,
  observed,
  error,
}: Palette): string {
  return `
.background { fill: ${background}; }
.node { fill: ${node}; stroke: ${border}; }
.title, .name { fill: ${text}; }
.small { fill: ${faint}; }
.call .edge { stroke: ${call}; }
.call .head, .call .small.name { fill: ${call}; }
.event .edge { stroke: ${event}; }
.event .head, .event .small.name { fill: ${event}; }
.violated .edge, .undeclared .edge { stroke: ${error}; }
.violated .head, .undeclared .head, .undeclared .small { fill: ${error}; }
.small.observed { fill: ${observed}; }
.violated .small.observed, .violated .small.status, .undeclared .small.status { fill: ${error}; }
.unknown .node { stroke: ${error}; }
.team .node { stroke: ${faint}; }
.service .small.name { fill: ${text}; }
.service .small.status { fill: ${error}; }
`
}
