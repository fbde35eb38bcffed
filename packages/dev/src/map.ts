/**
 * `holdfast-dev/map`: builds, checks and renders the map of a system. See `docs/map.md`.
 */
export {
  checkThresholds,
  findBreakingChanges,
  diffMaps,
  toJson,
  buildMap,
  renderMermaid,
  aggregateTelemetry,
  renderSvg,
  renderText,
  type Breach,
  type BreakingChange,
  type Difference,
  type Finding,
  type FindingCode,
  type Json,
  type Limits,
  type MapOptions,
  type Observation,
  type Severity,
  type SvgOptions,
  type SystemMap,
} from './map/index.ts'
