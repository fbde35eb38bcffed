/**
 * `holdfast-dev/map`: builds, checks and renders the map of a system. See `docs/test/map.md`.
 */
export {
  checkThresholds,
  toJson,
  buildMap,
  renderMermaid,
  renderSvg,
  renderText,
  type ThresholdViolation,
  type Finding,
  type FindingCode,
  type Json,
  type Thresholds,
  type MapOptions,
  type Severity,
  type SystemMap,
} from './map/index.ts'
