/**
 * The service map: builds a graph from the declarations, analyzes and lints it, and renders it.
 */
export { type BreakingChange, findBreakingChanges } from './diff/compatibility.ts'
export { type Difference, diffMaps } from './diff/diff.ts'
export { renderBreakingChanges, renderDifferences } from './diff/markdown.ts'
export { type CallEdge, buildGraph } from './graph.ts'
export {
  DIALECT,
  toEmbeddedSchema,
  isObject,
  jsonEquals,
  type JsonObject,
  toJsonSchema,
  asArray,
  resolvePointer,
  type SchemaSide,
  stripUnusedDefs,
} from './json-schema.ts'
export type { Finding, FindingCode, Severity } from './lints/finding.ts'
export { type ThresholdViolation, checkThresholds, type Thresholds } from './lints/thresholds.ts'
export { type Observation, TelemetryAggregator } from './observed/aggregate.ts'
export { readOtlp, type Span } from './observed/otlp.ts'
export { type TraceMap, buildTraceMap } from './observed/traces.ts'
export { type UndeclaredEdge, findUndeclaredEdges } from './observed/undeclared-edges.ts'
export { describeBackgroundUses } from './render/background-uses.ts'
export { type Json, toJson } from './render/json.ts'
export { keyName } from './render/key-name.ts'
export { renderMermaid } from './render/mermaid.ts'
export { renderSvg } from './render/svg.ts'
export { formatFinding, renderText, type Tone } from './render/text.ts'
export { buildMap, type MapOptions, type SystemMap } from './system-map.ts'
export { describeCall, describeEntryPoint, describeEvent } from './render/edge-label.ts'
export { layOut } from './render/layout.ts'
