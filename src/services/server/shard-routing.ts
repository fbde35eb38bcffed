/**
 * Chooses the bucket of a request to a sharded service, and runs scatter-gather queries.
 */
import type { ServiceContext } from '../context/service-context.ts'
import { useOf } from '../../core/runtime/use.ts'
import { copyForAttempt } from '../../core/transaction/copy-for-attempt.ts'
import { openExecutor } from '../../core/transaction/application-executor.ts'
import { assert } from '../../core/base/errors/assert.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { HandlerExecutor } from '../../core/model/executor.ts'
import type { Handler } from '../../core/model/handler.ts'
import { createLogger } from '../../core/telemetry/logger.ts'
import { currentShareClaim } from '../../core/db/connection-share.ts'
import { operationOf, type RequestContext } from './types.ts'

/**
 * Returns the context in which a validated request runs: that of its bucket, if it has one.
 *
 * @throws HF_SHARD_KEY_INVALID (effect none)
 */
export function routeRequest(
  serviceContext: ServiceContext,
  incoming: RequestContext,
): ServiceContext {
  const { shards, service } = serviceContext
  if (shards === undefined) return serviceContext
  const operation = operationOf(incoming)
  const name = (operation.kind === 'command' && operation.compensates) || operation.name
  const shardBy = service.shardBy?.[name]
  assert(shardBy !== undefined, 'each operation of a sharded service has a shard key')
  if (shardBy === 'all-shards') return shards.unsharded
  const { input, principal } = incoming
  return shards.contextFor(shards.place(shardBy, { input, principal }, `'${operation.name}'`))
}

/** Runs the `scatter` function of a query on all buckets, and returns the rows. */
export async function scatterRows(
  serviceContext: ServiceContext,
  { input, principal, deadline }: RequestContext,
  { read, maxRowsPerShard }: NonNullable<Handler<never, never, unknown>['scatter']>,
): Promise<unknown[]> {
  const { shards, service, hooks = [] } = serviceContext
  assert(shards !== undefined, 'only a sharded service has scatter-gather queries')
  const { isolation = 'read committed' } = service.db
  const options = { timeoutMs: deadline.remainingMs(), isolation, share: currentShareClaim() }
  const parts = await shards.scatter(options, async (tx, condition) => {
    let isFiltered = false
    const members = hooks.map((each) => each.openReadScope?.(serviceContext, tx, () => {}))
    const executor = openExecutor(serviceContext, tx, principal, 'read-only')
    const context = {
      tx: service.db.wrapExecutor(requireOwned(executor, Object.keys(shards.sharding.tables))),
      // The other members work on one key, which this shard may not own.
      projections: Object.assign({}, ...members).projections,
      input: copyForAttempt(input),
      principal,
      use: useOf(serviceContext),
      log: createLogger(serviceContext),
      owned: (column: string) => {
        isFiltered = true
        return condition(column)
      },
    }
    // The function was declared for this operation and this database.
    const rows = await read(context as never)
    if (rows.length > maxRowsPerShard)
      throw scatterError(
        `returned ${rows.length} rows from one shard, but maxRowsPerShard is ${maxRowsPerShard}`,
        'Add a limit to its statement.',
      )
    // A view or a function can hide the table from `requireOwned`.
    if (rows.length > 0 && !isFiltered) throw missingOwnedError()
    return rows
  })
  return parts.flat()
}

/** Every condition from `owned` reads this setting. */
const OWNED_MARK = `'holdfast.buckets'`

/** Matches each name that follows `from` or `join`, without its schema. */
const READ_TABLE = /\b(?:from|join)\s+(?:only\s+)?(?:(?:\w+|"[^"]+")\.)?(?:(\w+)|"([^"]+)")/gi

/** Rejects each statement that names a sharded table and has no condition from `owned`. */
function requireOwned(executor: HandlerExecutor, tables: readonly string[]): HandlerExecutor {
  const names = new Set(tables.map((table) => table.split('.').at(-1)))
  return {
    '~schema': executor['~schema'],
    defer: (text, params) => executor.defer(text, params),
    async query(text, params, rowMode) {
      for (const [, plain, quoted] of text.includes(OWNED_MARK) ? [] : text.matchAll(READ_TABLE)) {
        const name = quoted ?? plain?.toLowerCase()
        if (names.has(name)) throw missingOwnedError(` in a statement on ${name}`)
      }
      return executor.query(text, params, rowMode)
    },
  }
}

function missingOwnedError(place = ''): HoldfastError {
  return scatterError(
    `did not use \`owned\`${place}, so it would read some rows twice after a move`,
    'Add the condition that `owned(column)` returns to the where clause of every statement.',
  )
}

function scatterError(problem: string, fix: string): HoldfastError {
  return new HoldfastError('HF_HANDLER_FAILED', { detail: `scatter ${problem}`, fix })
}
