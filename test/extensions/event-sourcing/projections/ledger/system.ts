/**
 * A service with one stream, and releases of it that differ in their projections.
 */
import { event, type SqlExecutor } from 'holdfast'
import { command, contract, query, service, sql, system, type System } from 'holdfast/services'
import { type Projection, projection, type RecordedEvent, stream } from 'holdfast/event-sourcing'
import { sharded } from 'holdfast/sharding'
import { z } from 'zod'

const Id = z.object({ id: z.string() })
const Paid = Id.extend({ cents: z.int(), owner: z.string().nullable() })

export const ledger = contract('ledger', {
  pay: command({ input: Paid, output: z.int(), idempotencyKey: 'from-caller' }),
  total: query({ input: Id, output: z.object({ version: z.int(), cents: z.int() }) }),
  paid: event({ payload: Paid, orderingKey: ({ id }) => id }),
  erased: event({ payload: Id, orderingKey: ({ id }) => id }),
})

export const account = stream('account', {
  events: [ledger.paid, ledger.erased],
  initial: () => 0,
  evolve: (cents, each) => (each.type === 'paid' ? cents + each.data.cents : cents),
  redact: ({ type, data }) =>
    type === 'paid' ? { type, data: { ...data, owner: null } } : { type, data },
})

/** The variable parts of a version of `totals`. */
export interface TotalsOptions {
  readonly mode?: 'async' | 'inline'
  readonly batchSize?: number
  readonly onError?: 'stop' | 'park-stream'
  readonly table?: string
  /** Runs before each event is written. */
  readonly onEvent?: (event: RecordedEvent<(typeof account.events)[number]>) => unknown
}

/** Declares a version of the projection `totals`. */
export function totals(version: number, options: TotalsOptions = {}): Projection<SqlExecutor> {
  const { table = `total_v${version}`, onEvent, mode = 'async', batchSize = 7 } = options
  return projection('totals', {
    streams: [account],
    tables: [table],
    version,
    mode,
    batchSize,
    onError: options.onError ?? 'stop',
    apply: async ({ tx, events }) => {
      for (const each of events) {
        await onEvent?.(each)
        const { cents, owner } = each.type === 'paid' ? each.data : { cents: 0, owner: null }
        await tx.query(
          `insert into ${table} as t (id, cents, digest, owner) values ($1, $2, $3, $4)
           on conflict on constraint ${table}_pkey do update set cents = t.cents + $2, digest = t.digest || ',' || $3, owner = $4`,
          [each.streamId, cents, String(each.version), owner],
        )
      }
    },
  })
}

/** Selects the rows of a version's table that differ from what the stored events imply. */
export function selectDifferences(version: number): string {
  const expected = `
    select stream_id collate "default", coalesce(sum((payload ->> 'cents')::int), 0)::int,
      string_agg(version::text, ',' order by version)
    from hf.stream_event group by tenant, stream_id`
  const actual = `select id, cents, digest from total_v${version}`
  return `(${expected} except all ${actual}) union all (${actual} except all ${expected})`
}

/** The settings of a release, other than its projections. */
export interface ReleaseOptions {
  readonly isolation?: 'read committed' | 'serializable'
}

const migrations = new URL('./migrations/', import.meta.url)

/** Returns a release that declares these projections. */
export function release(
  projections: readonly Projection<SqlExecutor>[],
  { isolation = 'read committed' }: ReleaseOptions = {},
): System {
  const ledgerService = service(ledger, sql({ migrations, isolation }), {
    streams: [account],
    projections,
    handlers: {
      pay: async ({ streams, input: data }) => {
        const options = { expectedVersion: 'any' } as const
        await streams.append(account, data.id, { type: 'paid', data }, options)
        return (await streams.read(account, data.id)).state
      },
      total: async ({ tx, input, projections: reader }) => {
        const version = await reader.version('totals')
        const text = `select cents from total_v${version} where id = $1`
        const { rows } = await tx.query<{ cents: number }>(text, [input.id])
        return { version, cents: rows[0]?.cents ?? 0 }
      },
    },
  })
  return system('books', { services: [ledgerService] })
}

/** Returns a release whose accounts are spread over two shards. */
export function shardedRelease(projections: readonly Projection<SqlExecutor>[]): System {
  const tables = { total_v1: 'id', total_v2: 'id' }
  const database = sharded(sql({ migrations }), { tables, buckets: 8, shards: ['a', 'b'] })
  const ledgerService = service(ledger, database, {
    streams: [account],
    projections,
    shardBy: { pay: ({ input }) => input.id, total: ({ input }) => input.id },
    handlers: {
      pay: async ({ streams, input: data }) => {
        const options = { expectedVersion: 'any' } as const
        await streams.append(account, data.id, { type: 'paid', data }, options)
        return (await streams.read(account, data.id)).state
      },
      total: async ({ tx, input, projections: reader }) => {
        const version = await reader.version('totals')
        const text = `select cents from total_v${version} where id = $1`
        const { rows } = await tx.query<{ cents: number }>(text, [input.id])
        return { version, cents: rows[0]?.cents ?? 0 }
      },
    },
  })
  return system('books', { services: [ledgerService] })
}

/** The release that the tests of the CLI load. */
export const books: System = release([totals(2)])
