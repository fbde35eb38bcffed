/**
 * The service map: builds a graph from the declarations, analyzes and lints it, and renders it.
 */
export { type Break, breaksBetween } from './diff/compatibility.ts'
export { type Difference, differencesOf } from './diff/diff.ts'
export { breakTable, differenceTable } from './diff/markdown.ts'
export { type CallArrow, graphOf } from './graph.ts'
export {
  DIALECT,
  embeddedShape,
  isObject,
  type JsonObject,
  jsonSchemaOf,
  listIn,
  referred,
  type Side,
  trimmed,
} from './json-schema.ts'
export type { Finding, FindingCode, Severity } from './lints/finding.ts'
export { type Breach, breachesOf, type Limits } from './lints/thresholds.ts'
export { type AnyFact, type Observation, observationOf, Witness } from './observed/aggregate.ts'
export { readOtlp } from './observed/otlp.ts'
export { traceSvgOf } from './observed/trace-svg.ts'
export { traceTextOf } from './observed/trace-text.ts'
export { type TraceMap, traceMapOf } from './observed/traces.ts'
export { type Ghost, ghostsIn } from './observed/undeclared-edges.ts'
export { jsonOf } from './render/json.ts'
export { keyName } from './render/key-name.ts'
export { mermaidOf } from './render/mermaid.ts'
export { svgOf, type SvgOptions } from './render/svg.ts'
export { findingText, type Paint, textOf, type Tone } from './render/text.ts'
export { mapOf, type MapOptions, type SystemMap } from './system-map.ts'
