/**
 * Presets: named sets of default options for common kinds of edge. Explicit options override them.
 */
import type { Duration } from '../../core/base/time/duration.ts'
import type { Criticality } from '../../core/model/criticality.ts'

/** The values that a preset sets. All other options keep their defaults. */
export interface PresetPolicy {
  readonly deadline?: Duration
  readonly criticality?: Criticality
  /** The total number of attempts for queries and for commands with an idempotency key. */
  readonly maxAttempts?: number
}

/** The name of a preset. */
export type Preset = TimedPreset | 'no-retry'

/** The presets that include a deadline, so that the edge does not need its own. */
export type TimedPreset = 'interactive' | 'background'

/** All presets, by name. */
export const presets: Readonly<
  Record<TimedPreset, PresetPolicy & { readonly deadline: Duration }>
> &
  Readonly<Record<'no-retry', PresetPolicy>> = {
  /** For calls that a user is waiting for. */
  interactive: { deadline: '1s', criticality: 'critical' },
  /**
   * For background work, which can take longer, is shed first and retries more often. With a longer
   * deadline, two attempts that time out would not fit in the circuit breaker's window.
   */
  background: { deadline: '8s', criticality: 'sheddable', maxAttempts: 5 },
  /** Makes one attempt and leaves any retry to the caller. */
  'no-retry': { maxAttempts: 1 },
}
