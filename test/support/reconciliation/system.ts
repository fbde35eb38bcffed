/**
 * A source of items, and a copy that follows its events and reconciles itself with it.
 */
import { event, type SqlExecutor, subscribe, withPrepare } from 'holdfast'
import {
  command,
  contract,
  edge,
  external,
  query,
  service,
  sql,
  type System,
  system,
} from 'holdfast/services'
import {
  reconcile,
  type ReconciliationOptions,
  recordsQuery,
  repairWith,
  selectRecords,
} from 'holdfast/reconciliation'
import { z } from 'zod'

const Item = z.object({ id: z.string(), value: z.string() })

export const source = contract('source', {
  put: command({
    input: Item.extend({ delayMs: z.int().optional() }),
    idempotencyKey: 'from-caller',
    http: { route: 'POST /items' },
  }),
  changed: event({ payload: Item, orderingKey: ({ id }) => id }),
  records: recordsQuery(),
  /** Passes on the provider's listing, or an empty one if the provider fails. */
  list: query({ input: z.object({ offset: z.int() }), output: z.object({ items: z.array(Item) }) }),
})

export const copy = contract('copy', {
  records: recordsQuery(),
  correct: command({
    input: z.object({ id: z.string(), from: z.string().optional(), to: z.string().optional() }),
    refuses: { changed: z.object({}), locked: z.object({}) },
    idempotencyKey: 'from-caller',
  }),
})

export const provider = contract('provider', {
  list: query({
    input: z.object({ offset: z.int() }),
    output: z.object({ items: z.array(Item) }),
    http: { route: 'GET /items' },
  }),
})

export const sourceEdge = edge(source, { deadline: '60s', only: ['records', 'list'] })
export const copyEdge = edge(copy, { deadline: '60s', only: 'all' })
export const providerEdge = edge(provider, { deadline: '60s' })

const tolerantEdge = edge(provider, { deadline: '1s', ops: { list: { fallback: { items: [] } } } })

const RECORDS = 'select id as key, value from item'

/** What a test changes about the system. */
export interface MirrorOptions extends Partial<ReconciliationOptions> {
  /** The statement that selects the records on both sides. */
  readonly records?: string
  /** The copy acknowledges the events of these items without applying them. */
  readonly drops?: (id: string) => boolean
  /** @defaultValue true */
  readonly isReconciled?: boolean
  readonly hasProvider?: boolean
}

/** Creates the system. By default it compares every second, with a grace period of one second. */
export function createMirror(options: MirrorOptions = {}): System {
  const { records = RECORDS, drops, isReconciled = true, hasProvider = false, ...rest } = options
  const items = reconcile('items', {
    expected: sourceEdge.records,
    actual: copyEdge.records,
    every: '1s',
    grace: '1s',
    repairs: [
      repairWith(copyEdge.correct, ({ key, expected, actual }) => ({
        id: key,
        from: actual,
        to: expected,
      })),
    ],
    ...rest,
  })
  const database = sql({ migrations: new URL('./copy/', import.meta.url) })
  const copyService = service(copy, database, {
    uses: [sourceEdge, copyEdge, ...(hasProvider ? [providerEdge] : [])],
    handlers: {
      records: selectRecords(records),
      correct: async ({ tx, input: { id, from, to }, refuse }) => {
        const { rows } = await tx.query('select value from item where id = $1 for update', [id])
        if (rows[0]?.['value'] === 'locked') return refuse.locked({})
        if (rows[0]?.['value'] !== from) return refuse.changed({})
        await tx.query('insert into repair (id) values ($1)', [id])
        if (to !== 'has no effect') await store(tx, id, to)
        return undefined
      },
    },
    subscriptions: [
      subscribe(source.changed, async ({ tx, event: { id, value } }) => {
        if (drops?.(id) !== true) await store(tx, id, value)
      }),
    ],
    reconciliations: isReconciled ? [items] : [],
  })
  return system('mirror', {
    services: [createSource(records, hasProvider), copyService],
    external: hasProvider ? [external(provider)] : [],
  })
}

function createSource(records: string, hasProvider: boolean) {
  return service(source, sql({ migrations: new URL('./source/', import.meta.url) }), {
    uses: hasProvider ? [tolerantEdge] : [],
    authorize: { put: 'anyone' },
    handlers: {
      list: withPrepare(
        ({ call, input }) => call(tolerantEdge.list, input),
        ({ prepared }) => prepared,
      ),
      records: selectRecords(records),
      put: async ({ tx, input: { id, value, delayMs }, emit }) => {
        await tx.query(
          'insert into item values ($1, $2) on conflict (id) do update set value = excluded.value',
          [id, value],
        )
        emit.changed({ id, value }, delayMs === undefined ? undefined : { delay: `${delayMs}ms` })
      },
    },
  })
}

async function store(tx: SqlExecutor, id: string, value: string | undefined): Promise<void> {
  await tx.query('delete from item where id = $1', [id])
  if (value !== undefined) await tx.query('insert into item values ($1, $2)', [id, value])
}

export const mirror = createMirror()
