/**
 * The operator actions on the shards of a service. A move that one of them starts runs in the same
 * process, which is an instance or the command line.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import type {
  LoadQuery,
  MoveOptions,
  PlanRequest,
  ShardOperations,
} from './rebalancing/operations.ts'
import { MEASURES } from './rebalancing/status.ts'
import { ShardOperator } from './rebalancing/operator.ts'
import { LOAD_RETENTION_MS } from './load/load-store.ts'
import type { ServiceCall, ServiceOperations } from '../../services/host/service-extension.ts'
import { change, read } from '../../core/operate/operation.ts'
import type { Parameters } from '../../core/operate/parameters.ts'
import { ShardedDatabases } from './sharded-databases.ts'

/** The result of each operation. */
export type ShardResults = {
  [Name in keyof ShardOperations as `shards.${Name}`]: Awaited<ReturnType<ShardOperations[Name]>>
}

const QUERY = ['windowMs', 'measure']
const MOVE_OPTIONS = ['method', 'maxPauseMs', 'maxCatchUpMs']
const GOAL = ['kind', 'drain', 'key', 'buckets', 'to']

/** The operations by name. */
export const SHARD_OPERATIONS: ServiceOperations<ShardResults> = {
  'shards.status': read(QUERY, async (call) => {
    const status = await shardsOf(call).status(readQuery(call.parameters))
    if (call.canReadPayloads) return status
    return { ...status, hotKeys: status.hotKeys.map((each) => ({ ...each, key: '[redacted]' })) }
  }),
  'shards.plan': read([...GOAL, ...QUERY, ...MOVE_OPTIONS], async (call) => {
    const { parameters } = call
    const options = { ...readQuery(parameters), ...readMoveOptions(parameters) }
    return shardsOf(call).plan({ ...readGoal(parameters), ...options })
  }),
  'shards.watch': read(['id'], async (call) =>
    shardsOf(call).watch({ id: call.parameters.text('id') }),
  ),
  'shards.reserve': change(['key', 'shard'], async (call) => {
    const { parameters, operator } = call
    const request = { key: parameters.text('key'), shard: parameters.optionalText('shard') }
    return shardsOf(call).reserve({ ...request, ...operator })
  }),
  'shards.start': change(['buckets', 'to', ...MOVE_OPTIONS], async (call) => {
    const { parameters, operator } = call
    const request = { buckets: parameters.text('buckets'), to: parameters.text('to') }
    return shardsOf(call).start({ ...request, ...readMoveOptions(parameters), ...operator })
  }),
  'shards.resume': change(['id'], async (call) =>
    shardsOf(call).resume({ id: call.parameters.text('id'), ...call.operator }),
  ),
  'shards.revert': change(['id'], async (call) =>
    shardsOf(call).revert({ id: call.parameters.text('id'), ...call.operator }),
  ),
}

/** The command line adds its own `shardOperator` to the target. */
function shardsOf(call: ServiceCall): ShardOperations {
  if (call.serviceDatabases instanceof ShardedDatabases) return call.serviceDatabases.operator
  if ('shardOperator' in call && call.shardOperator instanceof ShardOperator)
    return call.shardOperator
  throw new HoldfastError('HF_USAGE', { detail: `'${call.service.name}' is not sharded` })
}

function readQuery(parameters: Parameters): LoadQuery {
  const windowMs = parameters.number('windowMs', 1, LOAD_RETENTION_MS)
  return { windowMs, measure: parameters.oneOf('measure', MEASURES) }
}

function readMoveOptions(parameters: Parameters): MoveOptions {
  return {
    method: parameters.oneOf('method', ['logical', 'held']),
    maxPauseMs: parameters.number('maxPauseMs'),
    maxCatchUpMs: parameters.number('maxCatchUpMs'),
  }
}

function readGoal(parameters: Parameters): PlanRequest {
  const kind = parameters.oneOf('kind', ['rebalance', 'isolate', 'move']) ?? 'rebalance'
  if (kind === 'isolate')
    return { kind, key: parameters.text('key'), to: parameters.optionalText('to') }
  if (kind === 'move')
    return { kind, buckets: parameters.text('buckets'), to: parameters.text('to') }
  const drain = parameters.raw('drain') ?? []
  if (Array.isArray(drain) && drain.every((each) => typeof each === 'string'))
    return { kind, drain }
  throw new HoldfastError('HF_USAGE', { detail: "the parameter 'drain' must be a list of shards" })
}
