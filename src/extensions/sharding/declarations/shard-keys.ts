/**
 * Checks that every entry point of a sharded service has a shard key, and that no other has one.
 * The types enforce the same, but JavaScript and casts bypass them.
 */
import type { Contract } from '../../../calls/model/contract.ts'
import type { Job } from '../../../core/model/jobs/job.ts'
import { invalidDeclaration } from '../../../core/model/options.ts'
import { declaresRecords } from '../../reconciliation/declarations/record-queries.ts'
import { isScatterGather } from './scatter-gather.ts'
import { eventSourcesOf, type Workflow } from '../../../core/model/workflows/workflow.ts'
import type { ShardKeyFunction } from '../../../core/model/shard-key.ts'
import type { Subscription } from '../../../core/model/subscription.ts'

/** The shard keys of a declared service, by the name of the operation. */
export type ShardKeyTable = Readonly<Record<string, ShardKeyFunction | 'all-shards'>>

interface EntryPoints {
  readonly contract: Contract
  readonly db: { readonly sharding?: object }
  readonly handlers: Readonly<Record<string, object>>
  readonly subscriptions: readonly Subscription[]
  readonly workflows: readonly Workflow[]
  readonly jobs: readonly Job[]
  readonly shardBy?: ShardKeyTable
}

/** Checks the shard keys of a service. @throws HF_DECLARATION_INVALID */
export function assertShardKeys(where: string, service: EntryPoints): void {
  const problems = service.db.sharding === undefined ? findUnused(service) : findMissing(service)
  if (problems.length > 0) throw invalidDeclaration(where, problems.join('; '))
}

function findUnused({ shardBy, subscriptions, jobs, handlers }: EntryPoints): readonly string[] {
  const isUsed =
    shardBy !== undefined ||
    [...subscriptions, ...jobs].some((each) => each.shardBy !== undefined) ||
    Object.values(handlers).some(isScatterGather)
  return isUsed ? ['shardBy and scatterGather need a database that is declared with sharded()'] : []
}

function findMissing(service: EntryPoints): readonly string[] {
  const { contract, subscriptions, workflows, shardBy = {} } = service
  const { operations } = contract['~contract']
  return [
    ...Object.keys(operations).flatMap((name) => findOperationProblem(service, name) ?? []),
    ...Object.keys(shardBy)
      .filter((name) => !Object.hasOwn(operations, name))
      .map((name) => `shardBy.${name} matches no operation of the contract`),
    ...subscriptions
      .filter((each) => typeof each.shardBy !== 'function')
      .map(({ event }) => `the subscription to '${event.contract}.${event.name}' needs shardBy`),
    ...service.jobs
      .filter(
        (each) =>
          (each.workflow ?? each.schedule) === undefined && typeof each.shardBy !== 'function',
      )
      .map(({ name }) => `job '${name}' needs shardBy`),
    ...workflows
      .filter(({ job }) => typeof job.shardBy !== 'function')
      .map(({ name }) => `workflow '${name}' needs shardBy`),
    ...workflows
      .flatMap(eventSourcesOf)
      .filter((each) => each.shardBy === undefined)
      .map(({ event }) => `on(${event.contract}.${event.name}) needs shardBy`),
  ]
}

function findOperationProblem(
  { contract, handlers, shardBy = {} }: EntryPoints,
  name: string,
): string | undefined {
  const operation = contract['~contract'].operations[name]
  const key = Object.hasOwn(shardBy, name) ? shardBy[name] : undefined
  if (operation?.kind === 'event' && key === undefined) return undefined
  if (declaresRecords(operation))
    return `'${name}' is a records query, which would read one shard, so that the records of the others would count as drift. List the records with a scatterGather query, and compare them with pagedRecords()`
  if (isScatterGather(handlers[name] ?? {})) {
    if (operation?.kind !== 'query')
      return `'${name}' is not a query, so it cannot be scatterGather`
    return key === 'all-shards' ? undefined : `shardBy.${name} must be 'all-shards'`
  }
  if (operation?.kind === 'command' && operation.compensates !== undefined)
    return key === undefined
      ? undefined
      : `remove shardBy.${name}: a compensation uses the shard key of '${operation.compensates}'`
  if (key === 'all-shards') return `the handler of '${name}' must be declared with scatterGather`
  return typeof key === 'function'
    ? undefined
    : `'${name}' has no shard key. Add \`shardBy: { ${name}: ({ input }) => ... }\``
}
