/**
 * Dotted version vectors, for values that several replicas write without a common database.
 */
export type { Sibling, Versioned } from './siblings.ts'
export type { CausalOrder } from './version-vector.ts'
export {
  type MergedValue,
  type SiblingValues,
  versioned,
  type VersionedOptions,
  type VersionedType,
  type WriteOptions,
} from './versioned.ts'
