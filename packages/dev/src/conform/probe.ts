/**
 * A probe tells `holdfast conform` what a contract does not: which input succeeds, and how to see
 * its effect.
 */
import {
  type AnyPrincipal,
  assertKnownOptions,
  type CallerInput,
  type CallerOutput,
  type InputOf,
  invalidDeclaration,
  type Operation,
  type Schema,
} from 'holdfast/internal'

/** Random UUIDs from which a probe builds an input. */
export interface ProbeIds {
  /** Names what the effects add up on, such as an account. Each rule has a new subject. */
  readonly subject: string
  /** Names one effect, such as an order. A derived idempotency key must depend on it. */
  readonly id: string
}

/** The argument of a probe's `setup` and `measure`. */
export interface ProbeContext {
  readonly subject: string
  /** Calls the service as a caller that declares the operation, and throws unless it succeeds. */
  readonly call: <Op extends Operation & { readonly kind: 'command' | 'query' }>(
    operation: Op,
    input: CallerInput<Op>,
  ) => Promise<CallerOutput<Op>>
}

/** The options of `probe`. */
export interface ProbeOptions<Input> {
  /** Returns an input or a payload that succeeds, for up to five IDs per subject. */
  readonly input: (ids: ProbeIds) => Input
  /** Returns an input that causes a business error. @defaultValue none: that rule is not observed */
  readonly refusedInput?: (ids: ProbeIds) => Input
  /** Creates a subject before its first use. @defaultValue none */
  readonly setup?: (context: ProbeContext) => Promise<unknown>
  /**
   * Reads an integer that each effect on the subject changes by the same amount, and that the
   * compensation changes back, such as a balance or a number of rows. It must not lag behind
   * commits. It can use `call`, or read the service's database. A query needs none.
   *
   * @defaultValue none: no rule about effects is observed
   */
  readonly measure?: (context: ProbeContext) => Promise<number>
  /** The user for whom all requests are sent. @defaultValue none */
  readonly principal?: AnyPrincipal
}

/** A declared probe. */
export interface Probe {
  readonly '~probe': ProbeOptions<unknown> & { readonly operation: Operation }
}

/**
 * Declares how `holdfast conform` exercises a command or query of a service, or an event that the
 * service subscribes to. Export it from `SERVICE.conform.ts`, next to `system.ts`. A command's probe
 * also covers its compensation. `setup` and `measure` have 10 seconds each.
 *
 * @experimental This API can change in any minor version.
 * @throws HF_DECLARATION_INVALID if an option is unknown or `input` is missing.
 * @see docs/services/other-languages.md
 */
export function probe<Op extends Operation>(
  operation: Op,
  options: ProbeOptions<
    Op extends { readonly payload: infer P extends Schema } ? InputOf<P> : CallerInput<Op>
  >,
): Probe {
  const where = `the probe of ${nameOf(operation)}`
  assertKnownOptions(where, options, ['input', 'refusedInput', 'setup', 'measure', 'principal'])
  if (typeof options.input !== 'function')
    throw invalidDeclaration(where, '`input` must be a function')
  if (operation.kind === 'query' && options.measure !== undefined)
    throw invalidDeclaration(where, 'a query has no effect, so remove `measure`')
  return Object.freeze({ '~probe': { ...options, operation } })
}

/** Returns true for a value that `probe` has created. */
export function isProbe(value: unknown): value is Probe {
  return typeof value === 'object' && value !== null && '~probe' in value
}

/** Returns a name such as `orders.place`. */
export function nameOf({ contract, name }: Operation): string {
  return `${contract}.${name}`
}
