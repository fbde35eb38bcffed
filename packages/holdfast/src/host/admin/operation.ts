/**
 * The type of a method of the admin API.
 */
import type { Operator, ServiceContext } from '../../execution/context/index.ts'
import type { ServiceDatabases } from '../service-databases.ts'
import type { Parameters } from './parameters.ts'

/** An authenticated request for one service. */
export interface MethodCall {
  readonly context: ServiceContext
  readonly parameters: Parameters
  readonly operator: Operator
  readonly canReadPayloads: boolean
  readonly databases: ServiceDatabases
}

/** One method. Every method also takes the parameter `service`, and a change takes `reason`. */
export interface Method<Result> {
  readonly isChange: boolean
  readonly parameters: readonly string[]
  readonly run: (call: MethodCall) => Promise<Result>
}

/** Defines a method that changes nothing. */
export function read<Result>(
  parameters: readonly string[],
  run: Method<Result>['run'],
): Method<Result> {
  return { isChange: false, parameters: ['service', ...parameters], run }
}

/** Defines a method that needs a read-write token. */
export function change<Result>(
  parameters: readonly string[],
  run: Method<Result>['run'],
): Method<Result> {
  return { isChange: true, parameters: ['service', 'actor', 'reason', ...parameters], run }
}
