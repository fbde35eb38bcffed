/**
 * `holdfast-dev/map`: builds, checks and renders the map of a system. See `docs/services/map.md`.
 */
import type { System } from 'holdfast/services'
import { buildMap as build, type MapOptions, type SystemMap } from './map/index.ts'

export {
  checkThresholds,
  toJson,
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

/**
 * Builds the map of a declared system.
 *
 * @experimental This API can change in any minor version.
 * @throws HF_DECLARATION_INVALID (effect none) if an edge has no valid target, or if an option
 *   names something that is not in the system.
 * @example
 * const map = buildMap(market, { availability: { provider: 0.995 } })
 */
export function buildMap(system: System, options: MapOptions = {}): SystemMap {
  return build(system, options)
}
