/**
 * Finds the changes between two versions of a system that running sagas could not continue on.
 *
 * The rules for steps and versions are those that a release applies at startup. At startup, a
 * release validates stored states. There are none here, so the two state schemas are compared.
 */
import { definitionOf, findIncompatibilities, type Saga } from 'holdfast/internal'
import { toJsonSchema } from '../json-schema.ts'
import type { SystemMap } from '../system-map.ts'
import { findSchemaMismatches } from './schema-compatibility.ts'

/** A change that prevents the new release from starting while certain sagas are unfinished. */
export interface SagaConflict {
  /** For example, `orders:checkout`. */
  readonly saga: string
  readonly message: string
  /** Describes the sagas that cannot continue. */
  readonly affected: string
}

/** Returns the changes that sagas started under `before` could not continue on under `after`. */
export function findSagaConflicts(before: SystemMap, after: SystemMap): readonly SagaConflict[] {
  return before.graph.sagas.flatMap(({ id: saga, declared }) => {
    const current = after.graph.sagas.find(({ id }) => id === saga)?.declared
    const steps = findIncompatibilities(definitionOf(declared), current).map(
      ({ step, problem }) => ({
        saga,
        message: problem,
        affected: `unfinished sagas${step === undefined ? '' : ` that have started '${step}'`}`,
      }),
    )
    const states = current?.version === declared.version ? compareStates(declared, current) : []
    const affected = 'unfinished sagas whose stored state does not fit'
    return [...steps, ...states.map((message) => ({ saga, message, affected }))]
  })
}

function compareStates(previous: Saga, current: Saga): readonly string[] {
  const stored = toJsonSchema(previous.state, 'output')
  const accepted = toJsonSchema(current.state, 'input')
  if (stored === undefined || accepted === undefined)
    return ['the state was not compared, because its schema cannot be converted to JSON Schema']
  return findSchemaMismatches(stored, accepted).map(({ at, kind, detail }) => {
    const field = at === '' ? 'the state' : `\`${at}\` of the state`
    if (kind === 'unclear') return `${detail} in ${field} cannot be compared`
    if (kind === 'unknown-field') return `${field} is no longer accepted, without a new version`
    if (kind === 'missing') return `${field} is now required, without a new version`
    return `${field} rejects previously valid values, without a new version: ${detail}`
  })
}
