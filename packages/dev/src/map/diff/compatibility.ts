/**
 * Finds breaking changes between two versions of a system's contracts, and the services that they
 * affect.
 *
 * During every deployment, callers and subscribers with the old contract run against providers with
 * the new one. A change is compatible only if the new provider accepts everything that an old
 * caller may send, and an old caller understands every response of the new provider.
 *
 * Invariants:
 *   inputs-widen-outputs-narrow: Inputs may only widen. Outputs and refusals may only narrow.
 *   new-refusal-breaks-callers: A refusal is part of the response, so adding one breaks old callers.
 *   incomparable-schema-is-unclear: A schema that cannot be compared is reported as `unclear`, and is never skipped.
 *   payload-is-fixed-per-version: An event is sent as it was emitted, before its schema parses it, and an event emitted
 *     under the old contract may arrive after the deployment. Within a version, its payload may therefore neither widen
 *     nor narrow. A new version needs an upcaster from the old one. The upcaster's output is not checked.
 *
 * An edge does not say which operations its service calls, so it counts as using all of them. The
 * contracts of external services are not compared, because they only describe what this system
 * expects.
 */
import {
  type Contract,
  type ForeignService,
  isForeign,
  keyScopeOf,
  type Operation,
  type Schema,
  type Service,
  type System,
} from 'holdfast/internal'
import { toJsonSchema, type SchemaSide } from '../json-schema.ts'
import { describeRouteOptionChanges } from './route-compatibility.ts'
import { type Mismatch, findSchemaMismatches } from './schema-compatibility.ts'

/** The type of a breaking change. `unclear` means that compatibility could not be determined. */
export type BreakingChangeKind =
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
  | 'compensation-changed'
  | 'route-changed'
  | 'unclear'

/** A contract change that may break callers or subscribers. */
export interface BreakingChange {
  readonly kind: BreakingChangeKind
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
  const current = new Map(servicesOf(after).map(({ name, contract }) => [name, contract]))
  return servicesOf(before).flatMap(({ name, contract }) => {
    const operations = operationsOf(current.get(name))
    return Object.values(operationsOf(contract)).flatMap((previous) => {
      const changes = current.has(name)
        ? compareOperations(previous, operations[previous.name])
        : [CONTRACT_REMOVED]
      return distinct(changes).map(({ isPublicOnly, kind, message }): BreakingChange => {
        const location = `${name}.${previous.name}`
        return {
          kind,
          location,
          message,
          affected: isPublicOnly ? [EXTERNAL_CLIENTS] : findConsumers(before, previous),
        }
      })
    })
  })
}

function servicesOf({ services, external }: System): readonly (Service | ForeignService)[] {
  return [...services, ...external.filter(isForeign)]
}

const EXTERNAL_CLIENTS = 'external clients'
const CONTRACT_REMOVED: Change = {
  kind: 'contract-removed',
  message: 'the service was removed from the system',
}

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
 * Returns the services and clients with an edge or a subscription to an operation, plus external
 * clients if it has a public route.
 */
function findConsumers(system: System, operation: Operation): readonly string[] {
  const services = servicesOf(system)
  const { contract, name } = operation
  if (operation.kind === 'event') {
    return services
      .filter(({ subscriptions }) =>
        subscriptions.some(({ event }) => event.contract === contract && event.name === name),
      )
      .map((each) => each.name)
  }
  const callers = [...services, ...system.clients].filter(({ uses }) =>
    uses.some((edge) => edge['~edge'].target === contract && Object.hasOwn(edge, name)),
  )
  return [
    ...callers.map((each) => each.name),
    ...(operation.http === undefined ? [] : [EXTERNAL_CLIENTS]),
  ]
}

function compareOperations(previous: Operation, current: Operation | undefined): readonly Change[] {
  if (current === undefined)
    return [
      { kind: 'operation-removed', message: `the ${previous.kind} was removed from the contract` },
    ]
  if (previous.kind === 'event' && current.kind === 'event')
    return [
      ...payloadChanges(previous, current),
      ...keyChanges(previous.orderingKey, current.orderingKey),
    ]
  if (previous.kind === 'event' || current.kind === 'event' || previous.kind !== current.kind)
    return [
      {
        kind: 'kind-changed',
        message: `the ${previous.kind} is now ${current.kind === 'event' ? 'an' : 'a'} ${current.kind}`,
      },
    ]
  return [
    ...inputChanges(previous.input, current.input),
    ...outputChanges(previous.output, current.output),
    ...refusalChanges(previous, current),
    ...(previous.kind === 'command' && current.kind === 'command'
      ? [
          ...keyChanges(previous.idempotencyKey, current.idempotencyKey),
          ...keyScopeChanges(previous, current),
          ...compensationChanges(previous.compensates, current.compensates),
        ]
      : []),
    ...routeChanges(previous, current),
    ...describeRouteOptionChanges(previous, current).map((message): Change => ({
      kind: 'route-changed',
      message,
      isPublicOnly: true,
    })),
  ]
}

type CallOperation = Extract<Operation, { readonly kind: 'command' | 'query' }>
type EventOperation = Extract<Operation, { readonly kind: 'event' }>
type KeyRule = Extract<Operation, { readonly kind: 'command' }>['idempotencyKey']

type CommandOperation = Extract<Operation, { readonly kind: 'command' }>

/** A change between a derived key and a caller's key is reported by `keyChanges`. */
function keyScopeChanges(previous: CommandOperation, current: CommandOperation): readonly Change[] {
  const [before, after] = [keyScopeOf(previous), keyScopeOf(current)]
  if (before === undefined || after === undefined || before === after) return []
  if (typeof previous.idempotencyKey !== typeof current.idempotencyKey) return []
  const message = `the scope of the idempotency key changed from \`${before}\` to \`${after}\`, so earlier keys are not recognized`
  return [{ kind: 'key-changed', message }]
}

/** Callers rely on what a compensation undoes, and on an ordinary command always running. */
function compensationChanges(
  previous: string | undefined,
  current: string | undefined,
): readonly Change[] {
  if (previous === current) return []
  const message = `the command was ${describeRole(previous)} and is now ${describeRole(current)}`
  return [{ kind: 'compensation-changed', message }]
}

function describeRole(compensates: string | undefined): string {
  return compensates === undefined
    ? 'an ordinary command'
    : `the compensation of \`${compensates}\``
}

function inputChanges(previous: Schema, current: Schema): readonly Change[] {
  return schemaChanges([previous, 'input'], [current, 'input'], 'input-narrowed', (mismatch) => {
    const field = mismatch.at === '' ? 'the input' : `the input field \`${mismatch.at}\``
    if (mismatch.kind === 'missing') return `${field} is now required`
    if (mismatch.kind === 'unknown-field') return `${field} is no longer accepted`
    return `${field} rejects previously valid values: ${mismatch.detail}`
  })
}

function outputChanges(previous: Schema, current: Schema): readonly Change[] {
  return responseChanges([previous, current], 'output-widened', 'the response')
}

/**
 * Compares the input sides of two response schemas. The new provider sends a value that its own
 * schema accepts, unparsed, and the caller parses it with the old schema (ADR 0030).
 */
function responseChanges(
  [previous, current]: readonly [Schema, Schema],
  kind: BreakingChangeKind,
  subject: string,
): readonly Change[] {
  return schemaChanges([current, 'input'], [previous, 'input'], kind, (mismatch) =>
    describeForConsumer(mismatch, subject),
  )
}

function describeForConsumer({ at, kind, detail }: Mismatch, subject: string): string {
  const field = at === '' ? subject : `\`${at}\` of ${subject}`
  if (kind === 'missing') return `${field} may now be missing`
  return `${field} may have a value that old consumers reject: ${detail}`
}

/**
 * Compares the payload schemas if the event's version is unchanged. A new version needs only an
 * upcaster from the old one, because old subscribers postpone events of a newer version.
 */
function payloadChanges(previous: EventOperation, current: EventOperation): readonly Change[] {
  if (previous.version in current.upcast) return []
  if (previous.version !== current.version) {
    const message = `events of version ${previous.version} may still arrive, and version ${current.version} has no upcaster for them`
    return [{ kind: 'payload-narrowed', message }]
  }
  const [oldValue, newValue]: readonly [SchemaWithSide, SchemaWithSide] = [
    [previous.payload, 'input'],
    [current.payload, 'input'],
  ]
  return [
    ...schemaChanges(newValue, oldValue, 'payload-widened', (mismatch) =>
      describeForConsumer(mismatch, 'the event'),
    ),
    ...schemaChanges(oldValue, newValue, 'payload-narrowed', ({ at, kind, detail }) => {
      const field = at === '' ? 'the event' : `\`${at}\` of the event`
      if (kind === 'missing') return `${field} is now required, but events in flight may lack it`
      return `${field} rejects values that events in flight may have: ${detail}`
    }),
  ]
}

function refusalChanges(previous: CallOperation, current: CallOperation): readonly Change[] {
  return Object.entries(current.refuses).flatMap(([code, schema]): readonly Change[] => {
    const known = Object.hasOwn(previous.refuses, code) ? previous.refuses[code] : undefined
    if (known === undefined)
      return [{ kind: 'refusal-added', message: `the refusal \`${code}\` was added` }]
    return responseChanges([known, schema], 'refusal-widened', `the refusal \`${code}\``)
  })
}

type SchemaWithSide = readonly [schema: Schema, side: SchemaSide]

function schemaChanges(
  writer: SchemaWithSide,
  reader: SchemaWithSide,
  kind: BreakingChangeKind,
  describe: (mismatch: Mismatch) => string,
): readonly Change[] {
  const [from, to] = [toJsonSchema(...writer), toJsonSchema(...reader)]
  if (from === undefined || to === undefined) {
    const unconvertible = from === undefined ? writer : reader
    const { vendor } = unconvertible[0]['~standard']
    const message = `the ${kind.split('-', 1)[0]} schema was not compared, because ${vendor} cannot convert it to JSON Schema`
    return [{ kind: 'unclear', message }]
  }
  return findSchemaMismatches(from, to).map((mismatch) =>
    mismatch.kind === 'unclear'
      ? {
          kind: 'unclear',
          message: `${mismatch.detail} in ${mismatch.at || 'the schema'} cannot be compared`,
        }
      : { kind, message: describe(mismatch) },
  )
}

/** The maximum number of characters of a key function that a message shows. */
const RULE_LENGTH_MAX = 200

/**
 * If the key function changes, a request that is retried across the deployment may take effect
 * twice.
 */
function keyChanges(previous: KeyRule, current: KeyRule): readonly Change[] {
  const [oldValue, newValue] = [ruleText(previous), ruleText(current)]
  if (oldValue === newValue) return []
  const [before, after] = [truncate(oldValue), truncate(newValue)]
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
function truncate(rule: string): string {
  return rule.length <= RULE_LENGTH_MAX ? rule : `${rule.slice(0, RULE_LENGTH_MAX)}…\``
}

function routeChanges(
  { http: previous }: CallOperation,
  { http: current }: CallOperation,
): readonly Change[] {
  if (previous === undefined) return []
  const status = (each: typeof current): number => each?.status ?? 200
  const oldValue = `\`${previous.route}\` with status ${status(previous)}`
  const newValue =
    current === undefined ? 'none' : `\`${current.route}\` with status ${status(current)}`
  if (oldValue === newValue) return []
  return [
    {
      kind: 'route-changed',
      message: `the route changed from ${oldValue} to ${newValue}`,
      isPublicOnly: true,
    },
  ]
}
