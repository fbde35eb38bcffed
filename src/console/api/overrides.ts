/**
 * The types of the console's routes for overrides.
 */
import type { Change, ChangeResult, Gathered, NoParameters, Route } from './conventions.ts'

/** The parameters and the response of each route. */
export interface OverrideRoutes {
  'GET /api/overrides': Route<
    NoParameters,
    { overrides: Override[]; targets: OverrideTarget[] } & Gathered
  >
  /** It also takes `for` and the fields of the target's `limits`, as text. */
  'POST /api/overrides/set': Route<
    OverrideRef & { pause: boolean; yes: boolean } & Change,
    ChangeResult
  >
  'POST /api/overrides/clear': Route<OverrideRef & { id?: string } & Change, ChangeResult>
}

/** Identifies an operator override. */
export interface OverrideRef {
  readonly service: string
  readonly target: string
  readonly tenant?: string
  readonly caller?: string
}

/** An operator override in force. `tenant` and `caller` are empty if it applies to all. */
export interface Override extends Required<OverrideRef> {
  readonly id: string
  /** The target, tenant and caller as text. */
  readonly subject: string
  readonly limits: string
  readonly actor: string
  readonly reason: string
  /** Null if it lasts until it is cleared. */
  readonly endsAtMs: number | null
  /** False while no instance has seen work that it applies to. */
  readonly hasMatched: boolean | null
  /** Null unless the console is attached to the instances. */
  readonly instances: { readonly applied: number; readonly total: number } | null
}

/** Something that an operator can pause or limit. */
export interface OverrideTarget {
  readonly service: string
  readonly name: string
  /** The name as it was declared, with what it stands for. */
  readonly label: string
  readonly kind: string
  readonly filters: readonly string[]
  readonly limits: { readonly field: string; readonly declared: string | null }[]
  readonly effect: string
  /** Names the commands that an override may repeat. Setting one then needs `yes`. */
  readonly warning: string | null
}
