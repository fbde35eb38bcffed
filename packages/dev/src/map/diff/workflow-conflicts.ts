/**
 * Finds the changes between two versions of a system that running workflows could not continue on.
 *
 * The rules for steps and versions are those that a release applies at startup. At startup, a
 * release validates stored states. There are none here, so the two state schemas are compared.
 */
import { type Workflow } from 'holdfast/internal'
import { toJsonSchema } from '../json-schema.ts'
import type { SystemMap } from '../system-map.ts'
import { findSchemaMismatches } from './schema-compatibility.ts'

/** A change that prevents the new release from starting while certain workflows are unfinished. */
export interface WorkflowConflict {
  /** For example, `orders:checkout`. */
  readonly workflow: string
  readonly message: string
  /** Describes the workflows that cannot continue. */
  readonly affected: string
}

/** Returns the changes that workflows started under `before` could not continue on under `after`. */
export function findWorkflowConflicts(
  before: SystemMap,
  after: SystemMap,
): readonly WorkflowConflict[] {
  return before.graph.workflows.flatMap(({ id: workflow, declared }) => {
    const current = after.graph.workflows.find(({ id }) => id === workflow)?.declared
    const steps = findIncompatibilities(definitionOf(declared), current).map(
      ({ step, problem }) => ({
        workflow,
        message: problem,
        affected: `unfinished workflows${step === undefined ? '' : ` that have started '${step}'`}`,
      }),
    )
    const states = current?.version === declared.version ? compareStates(declared, current) : []
    const affected = 'unfinished workflows whose stored state does not fit'
    return [...steps, ...states.map((message) => ({ workflow, message, affected }))]
  })
}

function compareStates(previous: Workflow, current: Workflow): readonly string[] {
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
