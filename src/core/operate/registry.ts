/**
 * The registry of operator actions. Every route runs an action through it (ADR 0077).
 *
 * Invariants:
 *   operations-get-only-declared-parameters: An operation receives no parameter that it does not declare.
 *   read-only-token-only-reads: A read-only token changes nothing and reads no payloads.
 *   registry-fills-the-audit-entry: The registry sets the ID, the actor and the reason of an action's audit entry. The
 *     actor includes the name of the token, if there is one.
 *   operations-need-their-tables: An operation runs only if its tables exist.
 */
import { assert } from '../base/errors/assert.ts'
import { escapeText } from '../base/errors/escape.ts'
import { HoldfastError } from '../base/errors/error.ts'
import { uuid } from '../base/world/random.ts'
import type { Operator } from '../db/audit.ts'
import { listInstalledFeatures } from '../schema/framework-migrations.ts'
import type { AdminOperation, OperationTarget } from './operation.ts'
import { Parameters } from './parameters.ts'
import { quoteOwner } from '../model/worker-name.ts'

/** Operations that use the same tables. */
export interface OperationGroup {
  readonly operations: Readonly<Record<string, AdminOperation>>
  /** Their tables, unless every database has them. */
  readonly tables?: { readonly name: string; isNeededBy(target: OperationTarget): boolean }
}

/** An operation, with the tables of its group. */
export interface RegisteredOperation extends AdminOperation, Pick<OperationGroup, 'tables'> {}

/** Returns the operations of the groups by name. */
export function registerOperations(
  groups: readonly OperationGroup[],
): ReadonlyMap<string, RegisteredOperation> {
  const registry = new Map<string, RegisteredOperation>()
  for (const { operations, ...group } of groups)
    for (const [name, operation] of Object.entries(operations)) {
      assert(!registry.has(name), 'the name of an operation is unique')
      registry.set(name, { ...operation, ...group })
    }
  return registry
}

/** False if the token may not run the operation (read-only-token-only-reads). */
export function isPermitted({ isChange }: AdminOperation, token: AdminToken | undefined): boolean {
  return !isChange || (token?.canWrite ?? true)
}

/**
 * Runs an operation. A caller without a token has opened the databases itself, and may do anything that it
 * does not rule out with `canReadPayloads`.
 *
 * @throws HF_USAGE (effect none) if a parameter is invalid, or the operation's tables do not exist.
 */
export async function runOperation(
  operation: RegisteredOperation,
  target: OperationTarget & { readonly canReadPayloads?: boolean },
  json: unknown,
  token?: AdminToken,
): Promise<unknown> {
  assert(isPermitted(operation, token), 'a read-only token changes nothing')
  const parameters = new Parameters(json, operation.parameters)
  const { tables, withoutTables } = operation
  if (tables !== undefined && !(await hasTables(tables, target))) {
    if (tables.isNeededBy(target)) {
      throw new HoldfastError('HF_USAGE', {
        detail:
          `${quoteOwner(target.work.name)} declares ${tables.name}, ` +
          'but its database does not have their tables yet',
        fix: 'Run `holdfast migrate`, or start this release.',
      })
    }
    if (withoutTables !== undefined) return withoutTables
    throw new HoldfastError('HF_USAGE', {
      detail: `${quoteOwner(target.work.name)} has never run with ${tables.name}`,
      fix: 'Check that this is the right database.',
    })
  }
  const operator = readOperator(parameters, target, token)
  const canReadPayloads = token?.canWrite ?? target.canReadPayloads ?? true
  return operation.run({ ...target, parameters, operator, canReadPayloads })
}

async function hasTables(
  tables: NonNullable<OperationGroup['tables']>,
  target: OperationTarget,
): Promise<boolean> {
  // A running worker has migrated what it needs, and its first shard may be down.
  if (target.running !== undefined && tables.isNeededBy(target)) return true
  return (await listInstalledFeatures(target.database)).has(tables.name)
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

/** A bearer token of the admin API. */
export interface AdminToken {
  /** Identifies the token in the audit log. */
  readonly name: string
  readonly secret: string
  /** If false, the token can neither change anything nor read payloads. */
  readonly canWrite: boolean
}
