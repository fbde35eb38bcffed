/**
 * The system of the replica tests. `store` keeps versioned registers and has a query at each level.
 * `front` passes requests on to it, reads through a cache, and reads again for each event.
 */
import { event, workflow, type SqlExecutor, subscribe, withPrepare } from 'holdfast'
import {
  command,
  contract,
  edge,
  type Freshness,
  query,
  service,
  sql,
  system,
  type System,
} from 'holdfast/services'
import { z } from 'zod'

const Key = z.object({ key: z.string() })
const Write = z.object({ key: z.string(), version: z.number() })
const migrations = new URL('./migrations/', import.meta.url)

/** The bound of the query `bounded`. */
export const STALENESS_MS = 1_000

const read = (freshness: Freshness) => query({ input: Key, output: z.number(), freshness })
const write = command({ input: Write, idempotencyKey: ({ key, version }) => `${key}:${version}` })

interface Context<Input> {
  readonly tx: SqlExecutor
  readonly input: Input
}

async function select({ tx, input }: Context<z.infer<typeof Key>>): Promise<number> {
  const text = 'select version from register where key = $1'
  return (await tx.query<{ version: number }>(text, [input.key])).rows[0]?.version ?? 0
}

async function upsert({ tx, input }: Context<z.infer<typeof Write>>): Promise<void> {
  const text = 'insert into register values ($1, $2) on conflict (key) do update set version = $2'
  await tx.query(text, [input.key, input.version])
}

/** What a test can vary. */
export interface Variant {
  readonly strongest?: 'primary' | 'linearizable'
  readonly durability?: 'server' | 'quorum'
  readonly isolation?: 'read committed' | 'serializable'
  /** Runs in the transaction of the query `held`, after its first statement. */
  readonly hold?: (tx: SqlExecutor) => Promise<unknown>
  /** Runs in the transaction of the queries `own` and `primary`, after they have read the key. */
  readonly afterRead?: () => Promise<void>
  /** Receives the version of each event, and the version that its handler has read. */
  readonly onEvent?: (written: number, seen: number) => void
}

function createStore(variant: Variant) {
  const { strongest = 'primary', durability = 'server', isolation = 'read committed' } = variant
  const selectAndWait = async (context: Context<z.infer<typeof Key>>): Promise<number> => {
    const version = await select(context)
    await variant.afterRead?.()
    return version
  }
  const store = contract('store', {
    write,
    announce: write,
    strongest: read(strongest),
    primary: read('primary'),
    own: read('read-your-writes'),
    prepared: read('read-your-writes'),
    bounded: read(`${STALENESS_MS}ms`),
    eventual: read('eventual'),
    held: read('eventual'),
    written: event({ payload: Write }),
  })
  const storeService = service(store, sql({ migrations, durability, isolation }), {
    handlers: {
      write: upsert,
      announce: async (context) => {
        await upsert(context)
        context.emit.written(context.input)
      },
      strongest: select,
      primary: selectAndWait,
      own: selectAndWait,
      prepared: withPrepare(
        ({ read: inTransaction, input }) => inTransaction((tx) => select({ tx, input })),
        ({ prepared }) => prepared,
      ),
      bounded: select,
      eventual: select,
      held: async (context) => {
        await select(context)
        await variant.hold?.(context.tx)
        return select(context)
      },
    },
  })
  return { store, storeService }
}

const front = contract('front', {
  write,
  writeInWorkflow: write,
  own: read('primary'),
  primary: read('primary'),
  isWorkflowCompleted: read('primary'),
})

/** Builds the system. */
export function createRegisters(variant: Variant = {}): System {
  const { store, storeService } = createStore(variant)
  const direct = edge(store, { only: ['write', 'own'], deadline: '30s' })
  const cached = edge(store, {
    only: ['own', 'primary'],
    deadline: '30s',
    ops: { own: { cache: { maxAge: '1h' } }, primary: { cache: { maxAge: '1h' } } },
  })
  const database = sql({ migrations })
  const writing = workflow(front, database, {
    name: 'writing',
    input: Write,
    id: ({ key }) => key,
    run: (w, input) => w.call('write', direct.write, input, { pivot: true }),
  })
  const frontService = service(front, database, {
    uses: [direct, cached],
    workflows: [writing],
    handlers: {
      write: withPrepare(
        ({ call, input }) => call(direct.write, input),
        async () => {},
      ),
      own: withPrepare(
        ({ call, input }) => call(cached.own, input),
        ({ prepared }) => prepared,
      ),
      primary: withPrepare(
        ({ call, input }) => call(cached.primary, input),
        ({ prepared }) => prepared,
      ),
      writeInWorkflow: async ({ workflows, input }) => void (await workflows.start(writing, input)),
      isWorkflowCompleted: async ({ workflows, input }) =>
        Number((await workflows.get(writing, input.key))?.status === 'completed'),
    },
    subscriptions: [
      subscribe(
        store.written,
        withPrepare(
          ({ call, event: { key } }) => call(direct.own, { key }),
          ({ event: { version }, prepared }) => variant.onEvent?.(version, prepared),
        ),
      ),
    ],
  })
  return system('registers', { services: [storeService, frontService] })
}
