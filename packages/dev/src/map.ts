/**
 * `holdfast-dev/map`: builds, checks and renders the map of a system. See `docs/map.md`.
 */
export {
  breachesOf,
  breaksBetween,
  differencesOf,
  jsonOf,
  mapOf,
  mermaidOf,
  observationOf,
  svgOf,
  textOf,
  type Breach,
  type Break,
  type Difference,
  type Finding,
  type FindingCode,
  type Limits,
  type MapOptions,
  type Observation,
  type Severity,
  type SvgOptions,
  type SystemMap,
} from './map/index.ts'
