/**
 * `holdfast-dev/map`: builds, checks and renders the map of a system. See `docs/test/map.md`.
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
  type ThresholdViolation,
  type BreakingChange,
  type Difference,
  type Finding,
  type FindingCode,
  type Json,
  type Thresholds,
  type MapOptions,
  type Observation,
  type Severity,
  type SvgOptions,
  type SystemMap,
} from './map/index.ts'
