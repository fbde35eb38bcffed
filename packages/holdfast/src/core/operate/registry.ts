/**
 * The registry of operator actions. Every route runs an action through it (ADR 0077).
 *
 * Invariants:
 *   O1. An operation receives no parameter that it does not declare.
 *   O2. A read-only token changes nothing and reads no payloads.
 *   O3. The registry sets the ID, the actor and the reason of an action's audit entry. The actor
 *       includes the name of the token, if there is one.
 *   O4. An operation of a feature runs only if the service has the feature's tables.
 */
import { assert } from '../base/errors/assert.ts'
import { escapeText } from '../base/errors/escape.ts'
import { HoldfastError } from '../base/errors/error.ts'
import { uuid } from '../base/world/random.ts'
import { type AuditEntry, type Operator, readAudit } from '../db/audit.ts'
import { listInstalledFeatures } from '../db/migrations/framework-migrations.ts'
import type { AdminToken } from '../worker/admin/admin-config.ts'
import type { Feature } from '../../services/host/service-extension.ts'
import {
  DEAD_LETTER_OPERATIONS,
  type DeadLetterResults,
} from '../events/dead-letters/dead-letter-operations.ts'
import {
  type AdminOperation,
  type AdminOperations,
  type OperationTarget,
  read,
} from './operation.ts'
import { Parameters } from './parameters.ts'
import { overrideOperations, type OverrideResults } from './overrides/operations.ts'

/** The result of each operation of the core. */
export interface CoreResults extends DeadLetterResults, OverrideResults {
  'audit.list': readonly AuditEntry[]
}

const CORE_OPERATIONS: AdminOperations<Omit<CoreResults, keyof OverrideResults>> = {
  ...DEAD_LETTER_OPERATIONS,
  'audit.list': read(['sinceMs'], async ({ databases, parameters }) =>
    readAudit(databases, parameters.number('sinceMs', 0, 1e14) ?? 0),
  ),
}

/** An operation, and the feature that defines it unless the core does. */
export interface RegisteredOperation extends AdminOperation {
  readonly feature: Feature | undefined
}

/** Returns the operations of the core and of the features, by name. */
export function registerOperations(
  features: readonly Feature[],
): ReadonlyMap<string, RegisteredOperation> {
  const registry = new Map<string, RegisteredOperation>()
  const add = (operations: Feature['operations'] = {}, feature?: Feature): void => {
    for (const [name, operation] of Object.entries(operations)) {
      assert(!registry.has(name), 'the name of an operation is unique')
      registry.set(name, { ...operation, feature })
    }
  }
  add(CORE_OPERATIONS)
  add(overrideOperations(features))
  for (const feature of features) add(feature.operations, feature)
  return registry
}

/** False if the token may not run the operation (O2). */
export function isPermitted({ isChange }: AdminOperation, token: AdminToken | undefined): boolean {
  return !isChange || (token?.canWrite ?? true)
}

/**
 * Runs an operation. A caller without a token has opened the databases itself, and may do anything that it
 * does not rule out with `canReadPayloads`.
 *
 * @throws HF_USAGE (effect none) if a parameter is invalid, or the service lacks the feature.
 */
export async function runOperation(
  operation: RegisteredOperation,
  target: OperationTarget & { readonly canReadPayloads?: boolean },
  json: unknown,
  token?: AdminToken,
): Promise<unknown> {
  assert(isPermitted(operation, token), 'a read-only token changes nothing')
  const parameters = new Parameters(json, operation.parameters)
  const { feature, withoutTables } = operation
  if (feature !== undefined && !(await hasTables(feature, target))) {
    if (feature.isUsedBy({ service: target.service, hasReplicas: false })) {
      throw new HoldfastError('HF_USAGE', {
        detail: `the service '${target.service.name}' declares ${feature.name}, but its database does not have their tables yet`,
        fix: 'Run `holdfast migrate`, or start this release.',
      })
    }
    if (withoutTables !== undefined) return withoutTables
    throw new HoldfastError('HF_USAGE', {
      detail: `the service '${target.service.name}' has never run with ${feature.name}`,
      fix: 'Check the name of the service.',
    })
  }
  const operator = readOperator(parameters, target, token)
  const canReadPayloads = token?.canWrite ?? target.canReadPayloads ?? true
  return operation.run({ ...target, parameters, operator, canReadPayloads })
}

async function hasTables(feature: Feature, target: OperationTarget): Promise<boolean> {
  const { service, database, running } = target
  // A running service has migrated what it uses, and its first shard may be down.
  if (running !== undefined && feature.isUsedBy({ service, hasReplicas: false })) return true
  return (await listInstalledFeatures(database)).has(feature.name)
}

function readOperator(
  parameters: Parameters,
  { world }: OperationTarget,
  token: AdminToken | undefined,
): Operator {
  const claimed = parameters.optionalText('actor')?.slice(0, 100).toWellFormed() ?? 'unknown'
  return {
    entryId: uuid(world.random, world.clock.wallMs()),
    actor: token === undefined ? claimed : `${escapeText(claimed)} (token ${token.name})`,
    reason: parameters.optionalText('reason'),
  }
}
