/**
 * The type of an operator action. The command line, the admin API and the console all run these
 * (ADR 0077).
 */
import type { World } from '../base/world/world.ts'
import type { Database } from '../db/database.ts'
import type { Operator } from '../db/audit.ts'
import type { Service } from '../../services/model/service.ts'
import type { System } from '../../services/model/system.ts'
import type { ServiceDatabases } from '../../services/host/service-databases.ts'
import type { Parameters } from './parameters.ts'

/** The service on which an operation runs. */
export interface OperationTarget {
  readonly system: System
  readonly service: Service
  readonly world: World
  /** The only database, or the first shard. */
  readonly database: Database
  /** All databases, beginning with `database`. */
  readonly databases: readonly Database[]
  /** Absent if the command line has opened the databases itself. */
  readonly running?: ServiceDatabases
}

/** One request that has passed the registry's checks. */
export interface OperationCall extends OperationTarget {
  readonly parameters: Parameters
  /** A change passes it to `auditStatement`. */
  readonly operator: Operator
  readonly canReadPayloads: boolean
}

/** One operator action. Its parameters and its result are JSON. */
export interface AdminOperation<Result = unknown> {
  readonly isChange: boolean
  readonly parameters: readonly string[]
  /** The result for a service that has never used the feature. @defaultValue HF_USAGE is thrown */
  readonly withoutTables?: Result
  readonly run: (call: OperationCall) => Promise<Result>
}

/** The operations with the given results, by name. */
export type AdminOperations<Results> = {
  readonly [Name in keyof Results]: AdminOperation<Results[Name]>
}

/** Defines an operation that changes nothing. */
export function read<Result>(
  parameters: readonly string[],
  run: AdminOperation<Result>['run'],
): AdminOperation<Result> {
  return { isChange: false, parameters: ['service', ...parameters], run }
}

/** Like `read`, for a list that is empty if the service has never used the feature. */
export function list<Item>(
  parameters: readonly string[],
  run: AdminOperation<readonly Item[]>['run'],
): AdminOperation<readonly Item[]> {
  return { ...read(parameters, run), withoutTables: [] }
}

/** Defines an operation that needs a read-write token and writes an audit entry. */
export function change<Result>(
  parameters: readonly string[],
  run: AdminOperation<Result>['run'],
): AdminOperation<Result> {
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
