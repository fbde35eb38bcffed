/**
 * `holdfast-dev/map`: builds, checks and renders the map of a system. See `docs/test/map.md`.
 */
export {
  checkThresholds,
  findBreakingChanges,
  findWorkflowConflicts,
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
  type WorkflowConflict,
  type Severity,
  type SvgOptions,
  type SystemMap,
} from './map/index.ts'
