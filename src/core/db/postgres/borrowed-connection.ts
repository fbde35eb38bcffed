/**
 * Keeps one connection of an application's `pg.Pool` checked out, so that its user never waits
 * behind the application's queries.
 */
import { convertTemporal } from '../temporal-parameters.ts'
import type { ConnectionPool } from '../connection.ts'
import { SERVICE_SCHEMA_SQL } from '../framework-schema.ts'
import { outsideTransaction } from '../transaction-context.ts'
import { withTimeout } from '../../base/async/with-timeout.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import type { Rows } from '../../model/executor.ts'
import { nodeTimers } from '../../base/world/node.ts'
import { DEFAULT_TYPES } from './driver-isolation.ts'

/** The part of a `pg.PoolClient` that Holdfast uses. */
export interface PgPoolClientLike {
  query(config: {
    text: string
    values?: unknown[]
    types?: typeof DEFAULT_TYPES
  }): Promise<{ readonly rows: unknown[]; readonly rowCount: number | null }>
  on(event: 'error', listener: () => void): unknown
  release(destroy: boolean): void
}

/** The part of a `pg.Pool` that Holdfast uses. */
export interface PgPoolLike {
  connect(): Promise<PgPoolClientLike>
  readonly totalCount: number
  readonly options?: { readonly max?: number | undefined }
}

/**
 * Returns a pool for one user at a time. Its connection is replaced when it breaks, and is closed by
 * `close`.
 */
export function borrowConnection(pool: PgPoolLike): ConnectionPool {
  let borrowed: Promise<PgPoolClientLike> | undefined
  let schema: string | undefined
  const discard = (which: Promise<PgPoolClientLike> | undefined): void => {
    if (which === undefined || which !== borrowed) return
    borrowed = undefined
    which.then((client) => client.release(true)).catch(() => undefined)
  }
  const borrow = (): Promise<PgPoolClientLike> => {
    const pending = pool.connect()
    const onError = (): void => discard(pending)
    pending.then((client) => client.on('error', onError)).catch(onError)
    return pending
  }
  return {
    exclusive: false,
    async acquire(waitMsMax) {
      // After a timeout, the next call waits for the same request instead of queuing another.
      const current = (borrowed ??= borrow())
      const client = await within(current, waitMsMax)
      schema ??= await within(findSchema(client), waitMsMax).catch((error: unknown) => {
        discard(current)
        throw error
      })
      // The driver's guard would take the transaction's own statements for writes beside it.
      const send: PgPoolClientLike['query'] = (query) =>
        outsideTransaction(() => client.query(query))
      return {
        schema,
        async query<Row>(text: string, params: readonly unknown[] = []): Promise<Rows<Row>> {
          const { rows, rowCount } = await send({
            text,
            values: params.map(convertTemporal),
            types: DEFAULT_TYPES,
          })
          // `Row` is the type that the author of the statement declared.
          return { rows: rows as Row[], rowCount: rowCount ?? rows.length }
        },
        script: async (text) => void (await send({ text })),
        release: ({ broken }) => discard(broken ? current : undefined),
      }
    },
    close: async () => discard(borrowed),
  }
}

async function findSchema(client: PgPoolClientLike): Promise<string> {
  const text = `select ${SERVICE_SCHEMA_SQL} as schema`
  const { rows } = await client.query({ text, types: DEFAULT_TYPES })
  return String(Reflect.get(Object(rows[0]), 'schema'))
}

async function within<T>(pending: Promise<T>, ms: number): Promise<T> {
  const detail = `the pg pool provided no connection within ${Math.ceil(ms)} ms`
  const fix =
    'Check that the database is reachable. If the pool is busy, release its connections sooner or raise its `max`.'
  const createError = (): Error => new HoldfastError('HF_DB_UNREACHABLE', { detail, fix })
  return withTimeout(nodeTimers, ms, pending, createError)
}
