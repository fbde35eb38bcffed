/**
 * `holdfast/clocks`: dotted version vectors, which detect concurrent writes, and the hybrid logical
 * clock, which orders events consistently with causality.
 *
 * It uses no Node.js API and no other package, so it also runs in a browser.
 */
export { HoldfastError, isHoldfastError } from './core/base/errors/error.ts'
export {
  compareHlc,
  formatHlc,
  type HlcTimestamp,
  HybridClock,
  parseHlc,
} from './core/base/time/hlc.ts'
export type { CausalOrder } from './extensions/version-vectors/version-vector.ts'
export {
  type MergedValue,
  type SiblingValues,
  versioned,
  type VersionedOptions,
  type VersionedType,
  type WriteOptions,
} from './extensions/version-vectors/versioned.ts'
export type { Sibling, Versioned } from './extensions/version-vectors/siblings.ts'
