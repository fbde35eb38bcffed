/**
 * The type of an operator action. The command line, the admin API and the console all run these
 * (ADR 0077).
 */
import type { World } from '../base/world/world.ts'
import type { Database } from '../db/database.ts'
import type { Operator } from '../db/audit.ts'
import type { Work } from '../runtime/work.ts'
import type { Parameters } from './parameters.ts'
import type { Runtime } from '../runtime/runtime.ts'
import type { OverrideWatcher } from './overrides/watcher.ts'
import type { Keyring } from '../encryption/keyring.ts'

/** The worker on whose tables an operation runs. */
export interface OperationTarget {
  readonly work: Work
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
  readonly keyring?: Keyring | undefined
  /** The only database, or the first shard. */
  readonly database: Database
  /** All databases, beginning with `database`. */
  readonly databases: readonly Database[]
  /** The worker of each database. Absent if the command line or the console has opened the databases itself. */
  readonly running?: readonly {
    readonly runtime: Runtime
    readonly overrideWatcher: OverrideWatcher
  }[]
}

/** One request that has passed the registry's checks. */
export interface OperationCall extends OperationTarget {
  readonly parameters: Parameters
  /** A change passes it to `auditStatement`. */
  readonly operator: Operator
  readonly canReadPayloads: boolean
}

/** One operator action. Its parameters and its result are JSON. */
export interface AdminOperation<Result = unknown, Call = OperationCall> {
  readonly isChange: boolean
  readonly parameters: readonly string[]
  /** The result if the operation's tables do not exist. @defaultValue HF_USAGE is thrown */
  readonly withoutTables?: Result
  run(call: Call): Promise<Result>
}

/** The operations with the given results, by name. */
export type AdminOperations<Results, Call = OperationCall> = {
  readonly [Name in keyof Results]: AdminOperation<Results[Name], Call>
}

/** Defines an operation that changes nothing. */
export function read<Result, Call = OperationCall>(
  parameters: readonly string[],
  run: (call: Call) => Promise<Result>,
): AdminOperation<Result, Call> {
  return { isChange: false, parameters: ['service', ...parameters], run }
}

/** Like `read`, for a list that is empty if its tables do not exist. */
export function list<Item, Call = OperationCall>(
  parameters: readonly string[],
  run: (call: Call) => Promise<readonly Item[]>,
): AdminOperation<readonly Item[], Call> {
  return { ...read(parameters, run), withoutTables: [] }
}

/** Defines an operation that needs a read-write token and writes an audit entry. */
export function change<Result, Call = OperationCall>(
  parameters: readonly string[],
  run: (call: Call) => Promise<Result>,
): AdminOperation<Result, Call> {
  return { isChange: true, parameters: ['service', 'actor', 'reason', ...parameters], run }
}

/** Runs `work` on each database in turn, and stops at the first one that fails. */
export async function onEachDatabase<T>(
  { databases }: OperationTarget,
  work: (database: Database) => Promise<T>,
): Promise<T[]> {
  const results: T[] = []
  for (const database of databases) results.push(await work(database))
  return results
}

/** Ordering and concurrency keys are derived from payloads, and can be an email address. */
export function withoutKey<Keyed extends { readonly key: string }>(value: Keyed): Keyed {
  return value.key === '' ? value : { ...value, key: '[redacted]' }
}
