/**
 * Finds breaking changes between two versions of a system's contracts, and the services that they
 * affect.
 *
 * During every deployment, callers and subscribers with the old contract run against providers with
 * the new one. A change is compatible only if the new provider accepts everything that an old
 * caller may send, and an old caller understands every response of the new provider.
 *
 * Invariants:
 *   K1. Inputs may only widen. Outputs and refusals may only narrow.
 *   K2. A refusal is part of the response, so adding one breaks old callers.
 *   K3. A schema that cannot be compared is reported as `unclear`, and is never skipped.
 *   K4. An event is sent as it was emitted, before its schema parses it, and an event emitted under
 *       the old contract may arrive after the deployment. Within a version, its payload may
 *       therefore neither widen nor narrow. A new version needs an upcaster from the old one. The
 *       upcaster's output is not checked.
 *
 * An edge does not say which operations its service calls, so it counts as using all of them. The
 * contracts of external services are not compared, because they only describe what this system
 * expects.
 */
import type { Contract, Operation, Schema, System } from 'holdfast/internal'
import { jsonSchemaOf, type Side } from '../json-schema.ts'
import { type Gap, schemaGaps } from './schema-compatibility.ts'

/** The type of a breaking change. `unclear` means that compatibility could not be determined. */
export type BreakKind =
  | 'contract-removed'
  | 'operation-removed'
  | 'kind-changed'
  | 'input-narrowed'
  | 'output-widened'
  | 'refusal-added'
  | 'refusal-widened'
  | 'payload-widened'
  | 'payload-narrowed'
  | 'key-changed'
  | 'route-changed'
  | 'unclear'

/** A contract change that may break callers or subscribers. */
export interface BreakingChange {
  readonly kind: BreakKind
  /** The operation or event, such as `orders.place`. */
  readonly location: string
  readonly message: string
  /**
   * The services that depend on the operation, plus `external clients` if it has a public route. It
   * is empty if nothing in the system depends on it.
   */
  readonly affected: readonly string[]
}

/** A breaking change without its location and affected services. */
type Change = Omit<BreakingChange, 'affected' | 'location'> & { readonly isPublicOnly?: true }

/** Returns the breaking changes between two versions of a system, grouped by contract. */
export function findBreakingChanges(before: System, after: System): readonly BreakingChange[] {
  const now = new Map(after.services.map(({ name, contract }) => [name, contract]))
  return before.services.flatMap(({ name, contract }) => {
    const promised = operationsOf(now.get(name))
    return Object.values(operationsOf(contract)).flatMap((old) => {
      const changes = now.has(name) ? changesOf(old, promised[old.name]) : [gone]
      return distinct(changes).map(({ isPublicOnly, kind, message }): BreakingChange => {
        const location = `${name}.${old.name}`
        return { kind, location, message, affected: isPublicOnly ? [PUBLIC] : usersOf(before, old) }
      })
    })
  })
}

const PUBLIC = 'external clients'
const gone: Change = { kind: 'contract-removed', message: 'the service was removed from the system' }

/**
 * Removes duplicates, which occur when a schema is used in several places or is compared in both
 * directions.
 */
function distinct(changes: readonly Change[]): readonly Change[] {
  return [...new Map(changes.map((each) => [`${each.kind} ${each.message}`, each])).values()]
}

function operationsOf(contract: Contract | undefined): Readonly<Record<string, Operation>> {
  return contract?.['~contract'].operations ?? {}
}

/**
 * Returns the services with an edge or a subscription to an operation, plus external clients if it
 * has a public route.
 */
function usersOf({ services }: System, operation: Operation): readonly string[] {
  const { contract, name } = operation
  if (operation.kind === 'event') {
    return services
      .filter(({ subscriptions }) =>
        subscriptions.some(({ event }) => event.contract === contract && event.name === name),
      )
      .map((each) => each.name)
  }
  const callers = services.filter(({ uses }) =>
    uses.some((edge) => edge['~edge'].target === contract),
  )
  return [...callers.map((each) => each.name), ...(operation.http === undefined ? [] : [PUBLIC])]
}

function changesOf(old: Operation, now: Operation | undefined): readonly Change[] {
  if (now === undefined)
    return [{ kind: 'operation-removed', message: `the ${old.kind} was removed from the contract` }]
  if (old.kind === 'event' && now.kind === 'event')
    return [...payloadChanges(old, now), ...keyChanges(old.orderingKey, now.orderingKey)]
  if (old.kind === 'event' || now.kind === 'event' || old.kind !== now.kind)
    return [{ kind: 'kind-changed', message: `the ${old.kind} is now ${now.kind === 'event' ? 'an' : 'a'} ${now.kind}` }]
  return [
    ...inputChanges(old.input, now.input),
    ...outputChanges(old.output, now.output),
    ...refusalChanges(old, now),
    ...(old.kind === 'command' && now.kind === 'command' ? keyChanges(old.idempotencyKey, now.idempotencyKey) : []),
    ...routeChanges(old, now),
  ]
}

type Asked = Extract<Operation, { readonly kind: 'command' | 'query' }>
type Told = Extract<Operation, { readonly kind: 'event' }>
type KeyRule = Extract<Operation, { readonly kind: 'command' }>['idempotencyKey']

function inputChanges(old: Schema, now: Schema): readonly Change[] {
  return shapeChanges([old, 'input'], [now, 'input'], 'input-narrowed', (gap) => {
    const field = gap.at === '' ? 'the input' : `the input field \`${gap.at}\``
    if (gap.kind === 'missing') return `${field} is now required`
    if (gap.kind === 'unknown-field') return `${field} is no longer accepted`
    return `${field} rejects previously valid values: ${gap.detail}`
  })
}

function outputChanges(old: Schema, now: Schema): readonly Change[] {
  return answerChanges([old, now], 'output-widened', 'the response')
}

/** The new provider sends its schema's input, and the caller parses it with the old schema. */
function answerChanges(
  [old, now]: readonly [Schema, Schema],
  kind: BreakKind,
  what: string,
): readonly Change[] {
  return shapeChanges([now, 'input'], [old, 'input'], kind, (gap) => readText(gap, what))
}

function readText({ at, kind, detail }: Gap, what: string): string {
  const field = at === '' ? what : `\`${at}\` of ${what}`
  if (kind === 'missing') return `${field} may now be missing`
  return `${field} may have a value that old consumers reject: ${detail}`
}

/**
 * Across versions, old subscribers postpone events of a newer version, and new subscribers upcast
 * events of an older one.
 */
function payloadChanges(old: Told, now: Told): readonly Change[] {
  if (old.version in now.upcast) return []
  if (old.version !== now.version) {
    const message = `events of version ${old.version} may still arrive, and version ${now.version} has no upcaster for them`
    return [{ kind: 'payload-narrowed', message }]
  }
  const [was, is]: readonly [Sided, Sided] = [
    [old.payload, 'input'],
    [now.payload, 'input'],
  ]
  return [
    ...shapeChanges(is, was, 'payload-widened', (gap) => readText(gap, 'the event')),
    ...shapeChanges(was, is, 'payload-narrowed', ({ at, kind, detail }) => {
      const field = at === '' ? 'the event' : `\`${at}\` of the event`
      if (kind === 'missing') return `${field} is now required, but events in flight may lack it`
      return `${field} rejects values that events in flight may have: ${detail}`
    }),
  ]
}

function refusalChanges(old: Asked, now: Asked): readonly Change[] {
  return Object.entries(now.refuses).flatMap(([code, shape]): readonly Change[] => {
    const known = Object.hasOwn(old.refuses, code) ? old.refuses[code] : undefined
    if (known === undefined)
      return [{ kind: 'refusal-added', message: `the refusal \`${code}\` was added` }]
    return answerChanges([known, shape], 'refusal-widened', `the refusal \`${code}\``)
  })
}

type Sided = readonly [schema: Schema, side: Side]

function shapeChanges(
  written: Sided,
  accepted: Sided,
  kind: BreakKind,
  say: (gap: Gap) => string,
): readonly Change[] {
  const [from, to] = [jsonSchemaOf(...written), jsonSchemaOf(...accepted)]
  if (from === undefined || to === undefined) {
    const which = from === undefined ? written : accepted
    const { vendor } = which[0]['~standard']
    const message = `the ${kind.split('-', 1)[0]} schema was not compared, because ${vendor} cannot convert it to JSON Schema`
    return [{ kind: 'unclear', message }]
  }
  return schemaGaps(from, to).map((gap) =>
    gap.kind === 'unclear'
      ? { kind: 'unclear', message: `${gap.detail} in ${gap.at || 'the schema'} cannot be compared` }
      : { kind, message: say(gap) },
  )
}

/** The maximum number of characters of a key function that a message shows. */
const RULE_MAX = 200

/**
 * If the key function changes, a request that is retried across the deployment may take effect
 * twice.
 */
function keyChanges(old: KeyRule, now: KeyRule): readonly Change[] {
  const [was, is] = [ruleText(old), ruleText(now)]
  if (was === is) return []
  const [before, after] = [shortened(was), shortened(is)]
  const message =
    before === after
      ? `the key changed from ${before} to a function that differs after the part shown`
      : `the key changed from ${before} to ${after}`
  return [{ kind: 'key-changed', message }]
}

function ruleText(rule: KeyRule): string {
  if (rule === undefined) return 'none'
  if (rule === 'from-caller') return "the caller's key"
  return `\`${rule.toString().replaceAll(/\s+/g, ' ')}\``
}

/** Truncates a long key function for display. The comparison uses the full text. */
function shortened(rule: string): string {
  return rule.length <= RULE_MAX ? rule : `${rule.slice(0, RULE_MAX)}…\``
}

function routeChanges({ http: old }: Asked, { http: now }: Asked): readonly Change[] {
  if (old === undefined) return []
  const status = (each: typeof now): number => each?.status ?? 200
  const was = `\`${old.route}\` with status ${status(old)}`
  const is = now === undefined ? 'none' : `\`${now.route}\` with status ${status(now)}`
  if (was === is) return []
  return [{ kind: 'route-changed', message: `the route changed from ${was} to ${is}`, isPublicOnly: true }]
}
