/**
 * The shop that many failure tests use: `orders` accepts the lines of an order, and `warehouse`
 * packs them.
 *
 * In `holdfastShop`, a line and its event commit together. In `naiveShop`, orders commits the line,
 * responds, and notifies the warehouse in the background with three attempts. Both get the same
 * workload, faults and invariants: every line is packed exactly once and in order.
 */
import assert from 'node:assert/strict'
import { event, type SqlExecutor, subscribe } from 'holdfast'
import {
  command,
  contract,
  external,
  query,
  service,
  type Service,
  sql,
  system,
  type System,
} from 'holdfast/services'
import {
  type FaultKind,
  type CustomServer,
  type WorkloadContext,
  type CheckContext,
  simulate,
  type SimulationResult,
} from 'holdfast-dev/sim'
import { z } from 'zod'
import { postUntilAccepted } from './post-until-accepted.ts'

/** The nth line of an order. Lines must be packed in ascending order. */
export const Line = z.object({
  orderId: z.string(),
  n: z.int().positive(),
  note: z.string().optional(),
})

/** A parsed order line. */
export type Line = z.infer<typeof Line>

/** The contract of the orders service. */
export const orders = contract('orders', {
  add: command({ input: Line, idempotencyKey: ({ orderId, n }) => `${orderId}/${n}` }),
  added: event({ payload: Line, orderingKey: ({ orderId }) => orderId }),
})

/**
 * The contract of the warehouse. `pack` has no idempotency key and is used only by naive callers.
 */
export const warehouse = contract('warehouse', {
  pack: command({ input: Line }),
  parcel: query({ input: Line.pick({ orderId: true }), output: z.array(z.int()) }),
})

/** The migrations folder of the orders service. */
export const ordersTables: URL = new URL('./orders/', import.meta.url)

const ordersService = service(orders, sql({ migrations: ordersTables }), {
  handlers: {
    add: async ({ tx, input, emit }) => {
      await tx.query('insert into line (order_id, n) values ($1, $2)', [input.orderId, input.n])
      emit.added(input)
    },
  },
})

/** Throws for a line that the warehouse cannot pack. */
export type PackCheck = (line: Line) => void

const acceptAnyLine: PackCheck = () => undefined

/** Builds the warehouse service. With `'events'` it also subscribes to `orders.added`. */
export function buildWarehouse(
  source: 'events' | 'calls',
  checkLine: PackCheck = acceptAnyLine,
): Service {
  const pack = async (tx: SqlExecutor, line: Line): Promise<void> => {
    await tx.query('insert into packed (order_id, n) values ($1, $2)', [line.orderId, line.n])
    checkLine(line)
  }
  const tables = sql({ migrations: new URL('./warehouse/', import.meta.url) })
  return service(warehouse, tables, {
    handlers: {
      pack: async ({ tx, input }) => pack(tx, input),
      parcel: async ({ tx, input }) => {
        const { rows } = await tx.query<{ n: number }>(
          'select n from packed where order_id = $1 order by seq',
          [input.orderId],
        )
        return rows.map(({ n }) => n)
      },
    },
    subscriptions:
      source === 'events' ? [subscribe(orders.added, ({ tx, event: line }) => pack(tx, line))] : [],
  })
}

/** Builds the shop with both services on Holdfast. */
export function holdfastShop(checkLine: PackCheck = acceptAnyLine): System {
  return system('shop', { services: [ordersService, buildWarehouse('events', checkLine)] })
}

/** Builds the shop with orders as an external service, which the test stubs. */
export function naiveShop(checkLine: PackCheck = acceptAnyLine): System {
  return system('shop', {
    services: [buildWarehouse('calls', checkLine)],
    external: [external(orders)],
  })
}

/** The naive orders service. Its lines survive a crash, as they would in a database. */
export const naiveOrders: CustomServer = (machine) => {
  const lines = machine.persistent('lines', () => new Set<string>())
  return {
    fetch: async (request) => {
      const line = await request.text()
      if (lines.has(line)) return Response.json({})
      lines.add(line)
      await sleep(COMMIT_MS)
      void sendWithRetries(line)
      return Response.json({})
    },
  }
}

/** How long a commit takes. */
const COMMIT_MS = 5

/** Makes up to three attempts, each with a timeout. */
async function sendWithRetries(line: string): Promise<void> {
  for (let attempt = 0; attempt < 3; attempt += 1) {
    if (await sendToWarehouse(line)) return
  }
}

/**
 * Calls the warehouse once. Returns true if it packed the line; false means that the outcome is
 * unknown.
 */
export async function sendToWarehouse(line: string): Promise<boolean> {
  const response = await fetch('http://warehouse/warehouse/pack', {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: line,
    signal: AbortSignal.timeout(300),
  }).catch(() => undefined)
  return response?.ok === true
}

export async function sleep(delayMs: number): Promise<void> {
  await new Promise((resolve) => {
    setTimeout(resolve, delayMs)
  })
}

/** The orders that `sixOrders` places. */
export const ORDERS = ['o0', 'o1', 'o2', 'o3', 'o4', 'o5']
const LINES = [1, 2, 3, 4]

/**
 * A workload of six clients that each add four lines in sequence and retry each until it is
 * accepted.
 */
export async function sixOrders(world: WorkloadContext): Promise<void> {
  await Promise.all(
    ORDERS.map(async (orderId) => {
      for (const n of LINES) {
        await world.sleep(`${1 + world.random.integer(400)}ms`)
        await postUntilAccepted(world, 'orders', { path: '/orders/add', body: { orderId, n } })
      }
    }),
  )
}

/** The invariants to check at the end of a run. */
export const invariants = {
  'no line is lost': async (context: CheckContext) => {
    const lines = (await readParcels(context)).map((each) => new Set(each).size)
    assert.deepEqual(
      lines,
      ORDERS.map(() => LINES.length),
    )
  },
  'no line is packed twice': async (context: CheckContext) => {
    for (const each of await readParcels(context)) assert.equal(new Set(each).size, each.length)
  },
  'the lines of an order are packed in order': async (context: CheckContext) => {
    for (const each of await readParcels(context)) {
      const first = [...new Set(each)]
      assert.deepEqual(
        first,
        first.toSorted((one, other) => one - other),
      )
    }
  },
}

/** The name of an invariant. */
export type InvariantName = keyof typeof invariants

/** Returns the lines of each order in the order in which they were packed. */
async function readParcels({ sql: read }: CheckContext): Promise<number[][]> {
  const rows = await read('warehouse')`
    select array_agg(n order by seq) as lines from packed group by order_id order by order_id`
  return z
    .array(z.object({ lines: z.array(z.int()) }))
    .parse(rows)
    .map(({ lines }) => lines)
}

/** Simulates the shop under faults and checks one invariant, or all of them. */
export async function simulateShop(
  variant: 'holdfast' | 'naive',
  options: {
    readonly seeds: number | readonly number[]
    readonly faults: readonly FaultKind[]
    readonly invariant?: InvariantName
  },
): Promise<SimulationResult> {
  const { seeds, faults, invariant } = options
  const common = {
    seeds,
    faults,
    workload: sixOrders,
    finally: invariant === undefined ? invariants : { [invariant]: invariants[invariant] },
  }
  return variant === 'holdfast'
    ? simulate(holdfastShop(), common)
    : simulate(naiveShop(), { ...common, access: 'audit', stubs: { orders: naiveOrders } })
}
