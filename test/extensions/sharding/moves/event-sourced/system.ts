/**
 * The wallets as event-sourced streams, with an inline and an asynchronous projection.
 */
import { z } from 'zod'
import { command, contract, query } from '../../../../../src/calls/model/contract.ts'
import { event } from '../../../../../src/core/model/event.ts'
import {
  projection,
  type Projection,
} from '../../../../../src/extensions/event-sourcing/declarations/projection.ts'
import { service } from '../../../../../src/services/model/service.ts'
import { sharded } from '../../../../../src/extensions/sharding/declarations/sharding.ts'
import { sql, type SqlExecutor } from '../../../../../src/core/model/executor.ts'
import { stream } from '../../../../../src/extensions/event-sourcing/declarations/stream.ts'
import { subscribe } from '../../../../../src/core/model/subscription.ts'
import { system, type System } from '../../../../../src/services/model/system.ts'
import { BUCKETS, type WalletSystem } from '../system.ts'

const Owner = z.object({ owner: z.string() })

const wallets = contract('wallets', {
  deposit: command({
    input: Owner.extend({ request: z.string() }),
    output: z.number(),
    idempotencyKey: 'from-caller',
  }),
  /** Reads the stream `id` under the shard key `owner`. */
  read: query({ input: Owner.extend({ id: z.string() }), output: z.number() }),
  /** Returns the number of events in the inline projection. */
  projected: query({ input: Owner, output: z.number() }),
  deposited: event({
    payload: Owner.extend({ balance: z.number() }),
    orderingKey: ({ owner }) => `wallet/${owner}`,
  }),
})

const ownerOf = (id: string): string => id.slice('wallet/'.length)

const wallet = stream('wallet', {
  events: [wallets.deposited],
  initial: () => 0,
  evolve: (balance) => balance + 1,
  snapshot: { schema: z.number(), every: 3 },
  shardBy: ({ id }) => ownerOf(id),
})

/** The names of the projections, which are also those of their tables. */
export const PROJECTIONS = ['inlined', 'deferred'] as const

const TABLES = [...PROJECTIONS, 'added']

/** `versions` changes if an event is skipped, repeated or reordered. */
export const PROJECTION_TABLES: string = TABLES.map(
  (name) => `create table ${name} (owner text primary key, versions int[] not null);`,
).join('\n')

/** Declares a projection. `before` runs before each call of `apply`. */
export function versionsIn(
  table: string,
  before: () => Promise<void> | void = () => {},
  onError: Projection['onError'] = 'stop',
): Projection<SqlExecutor> {
  return projection(table, {
    streams: [wallet],
    tables: [table],
    mode: table === 'inlined' ? 'inline' : 'async',
    batchSize: 20,
    onError,
    async apply({ tx, events }) {
      await before()
      for (const { data, version } of events) {
        await tx.query(
          `insert into ${table} as t values ($1, array[$2::int])
           on conflict (owner) do update set versions = t.versions || $2::int`,
          [data.owner, version],
        )
      }
    },
  })
}

const plain = sql({ migrations: new URL('./', import.meta.url) })

const byOwner = ({ input }: { readonly input: { readonly owner: string } }): string => input.owner

/** Declares the system. `beforeDeferred` runs before the asynchronous projection applies events. */
export function declareEventSourced(
  shards: readonly string[],
  beforeDeferred?: () => Promise<void> | void,
  onError?: Projection['onError'],
): WalletSystem {
  const tables = Object.fromEntries(
    ['entries', 'wallets', ...TABLES].map((name) => [name, 'owner']),
  )
  const database = sharded(plain, { tables, buckets: BUCKETS, shards })
  const walletService = service(wallets, database, {
    streams: [wallet],
    projections: [versionsIn('inlined'), versionsIn('deferred', beforeDeferred, onError)],
    shardBy: { deposit: byOwner, read: byOwner, projected: byOwner },
    handlers: {
      async deposit({ tx, streams, input: { owner, request } }) {
        const id = `wallet/${owner}`
        const { state, version } = await streams.load(wallet, id)
        const data = { owner, balance: state + 1 }
        await streams.append(wallet, id, { type: 'deposited', data }, { expectedVersion: version })
        await tx.query('insert into wallets values ($1, 0) on conflict do nothing', [owner])
        await tx.query('insert into entries (owner, request) values ($1, $2)', [owner, request])
        return data.balance
      },
      read: async ({ streams, input }) => (await streams.read(wallet, input.id)).state,
      async projected({ tx, projections, input }) {
        await projections.version('inlined')
        const text = 'select cardinality(versions) as n from inlined where owner = $1'
        return (await tx.query<{ n: number }>(text, [input.owner])).rows[0]?.n ?? 0
      },
    },
  })
  const audit = service(contract('audit', {}), plain, {
    handlers: {},
    subscriptions: [
      subscribe(wallets.deposited, async ({ tx, event: { owner, balance } }) => {
        await tx.query('insert into log (owner, balance) values ($1, $2)', [owner, balance])
      }),
    ],
  })
  return {
    system: system('bank', { services: [walletService, audit] }),
    wallets: walletService,
    audit,
    sharding: database.sharding,
  }
}

/** The system that the CLI loads. */
export const bank: System = declareEventSourced(['a', 'b']).system
