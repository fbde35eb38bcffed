/**
 * Declarations that must not compile, each with the text that the compiler's message must contain.
 *
 * Each invalid line is preceded by `// @ts-expect-error <rule>: <text>`. `tsc` fails if such a line
 * compiles. `illegal.slow.test.ts` also looks for the text in the compiler's message, so that a typo in
 * a case is not mistaken for the rule. None of this code runs.
 */
import { type Duration, withPrepare, event, subscribe } from 'holdfast'
import { command, contract, edge, query, service, sql } from 'holdfast/services'
import { z } from 'zod'
import { orders, payments } from './contracts.ts'

const pay = edge(payments, { only: 'all', deadline: '3s' })
const database = sql({ migrations: new URL('file:///migrations/') })
const Shape = z.object({ id: z.string(), cents: z.int() })

/** Valid handlers, so that each case below has only one error. */
const place = (): { status: 'pending' } => ({ status: 'pending' })
const get = (): { status: string } => ({ status: 'pending' })
const authorize = { place: 'anyone' } as const

/** Invalid edge options. */
export function edges(): void {
  // @ts-expect-error an edge has a deadline: EdgeOptions
  edge(payments, { only: 'all' })
  // @ts-expect-error a preset without a deadline does not replace one: deadline
  edge(payments, { only: 'all', preset: 'no-retry' })
  // @ts-expect-error an edge to a contract with several operations lists them: only
  edge(payments, { deadline: '3s' })
  // @ts-expect-error a preset has a known name: "eager"
  edge(payments, { only: 'all', preset: 'eager' })
  // @ts-expect-error a duration has a unit: "3"
  edge(payments, { only: 'all', deadline: '3' })
  // @ts-expect-error a duration has a known unit: "2 months"
  const twoMonths: Duration = '2 months'
  // @ts-expect-error a retried command has an idempotency key: RetryNeedsAKey
  edge(payments, { only: 'all', deadline: '3s', ops: { refund: { retry: { maxAttempts: 3 } } } })
  // @ts-expect-error attempts are bounded: 100
  edge(payments, { only: 'all', deadline: '3s', ops: { release: { retry: { maxAttempts: 100 } } } })
  // @ts-expect-error only a query can be hedged: HedgeNeedsAQuery
  edge(payments, { only: 'all', deadline: '3s', ops: { authorize: { hedge: '80ms' } } })
  // @ts-expect-error only a query can be cached: CacheNeedsAQuery
  edge(payments, { only: 'all', deadline: '3s', ops: { authorize: { cache: { maxAge: '1s' } } } })
  // @ts-expect-error a fallback matches the output type: number
  edge(payments, { only: 'all', deadline: '3s', ops: { authorize: { fallback: { authId: 7 } } } })
  // @ts-expect-error a fallback has every output field: authId
  edge(payments, { only: 'all', deadline: '3s', ops: { authorize: { fallback: {} } } })
  // @ts-expect-error a policy refers to an operation of the contract: autorize
  edge(payments, { only: 'all', deadline: '3s', ops: { autorize: { retry: { maxAttempts: 3 } } } })
  // @ts-expect-error an event cannot be called: authorized
  edge(payments, { only: 'all', deadline: '3s', ops: { authorized: { breaker: false } } })
  void twoMonths
}

/** Invalid contract declarations. */
export function contracts(): void {
  // @ts-expect-error an ordering key is a string: number
  event({ payload: Shape, orderingKey: (payload) => payload.cents })
  // @ts-expect-error an idempotency key is a string: 'idempotencyKey'
  command({ input: Shape, idempotencyKey: (input) => input.cents })
  // @ts-expect-error an ordering key is derived from the payload: nothere
  event({ payload: Shape, orderingKey: (payload) => payload.nothere })
  // @ts-expect-error freshness is a duration with a unit: "5"
  query({ input: Shape, output: Shape, freshness: '5' })
  // @ts-expect-error a route has a method: "/orders"
  command({ input: Shape, http: { route: '/orders' } })
}

/** Invalid handlers for a command that declares no business errors and no output. */
export function commandsWithoutOutput(): void {
  const till = contract('till', { open: command({ input: Shape }) })
  service(till, database, {
    handlers: {
      open: (context) => {
        // @ts-expect-error a command refuses only with declared errors: declined
        context.refuse.declined({ reason: 'broke' })
      },
    },
  })
  // @ts-expect-error a command without an output returns nothing: string
  service(till, database, { handlers: { open: () => 'opened' } })
}

/** Services with missing, extra or mistyped members. */
export function services(): void {
  // @ts-expect-error every operation has a handler: get
  service(orders, database, { authorize, handlers: { place } })
  // @ts-expect-error a handler belongs to an operation of the contract: cancel
  service(orders, database, { authorize, handlers: { place, get, cancel: place } })
  service(orders, database, {
    authorize,
    // @ts-expect-error a handler returns the declared output type: has the wrong type
    handlers: { get, place: async () => ({ status: 'paid' }) },
  })
  // @ts-expect-error a handler with a declared output returns a value: void
  service(orders, database, { authorize, handlers: { place, get: async () => {} } })
  // @ts-expect-error a service uses edges, not contracts: ~edge
  service(orders, database, { authorize, handlers: { place, get }, uses: [payments] })
}

/** Invalid uses of a command's context. */
export function commands(): void {
  service(orders, database, {
    authorize,
    handlers: {
      get,
      place: async (context) => {
        // @ts-expect-error a transaction makes no network calls: call
        await context.call(pay.balance, { account: 'a' })
        // @ts-expect-error only declared events are emitted: shipped
        context.emit.shipped({})
        // @ts-expect-error an event carries its payload: cents
        context.emit.placed({ orderId: 'o-1' })
        // @ts-expect-error only declared business errors are returned: sold
        context.refuse.sold({})
        // @ts-expect-error a business error includes its data: limitCents
        return context.refuse.tooMuch({})
      },
    },
  })
}

/** Invalid uses of a query's context. */
export function queries(): void {
  service(orders, database, {
    authorize,
    handlers: {
      place,
      get: async (context) => {
        // @ts-expect-error a query emits nothing: emit
        context.emit.placed({ orderId: 'o-1', cents: 1 })
        // @ts-expect-error a query refuses only with declared errors: tooMuch
        context.refuse.tooMuch({ limitCents: 1 })
        return { status: 'pending' }
      },
    },
  })
}

/** Invalid uses of the prepare step, which runs before the transaction. */
export function prepareSteps(): void {
  service(orders, database, {
    authorize,
    handlers: {
      get,
      place: withPrepare(
        async (context) => {
          // @ts-expect-error the prepare step has no transaction: tx
          await context.tx.query('select 1')
          // @ts-expect-error the prepare step cannot emit events: emit
          context.emit.placed(context.input)
          // @ts-expect-error a call takes the input of its operation: account
          await context.call(pay.balance, { name: 'a' })
          // @ts-expect-error only an operation of an edge is called: EdgeOperation
          await context.call(payments.balance, { account: 'a' })
          // @ts-expect-error an event cannot be called: authorized
          return context.call(pay.authorized, { id: 'a' })
        },
        async () => ({ status: 'pending' as const }),
      ),
    },
  })
}

/** Invalid subscriptions. */
export function subscriptions(): void {
  // @ts-expect-error only events can be subscribed to: authorize
  subscribe(payments.authorize, async () => {})
  service(orders, database, {
    authorize,
    handlers: { place, get },
    subscriptions: [
      subscribe(payments.authorized, async (context) => {
        // @ts-expect-error an event has the payload of its contract: cents
        const cents: unknown = context.event.cents
        // @ts-expect-error a subscriber cannot refuse an event: refuse
        context.refuse.declined({ reason: String(cents) })
        // @ts-expect-error a transaction makes no network calls: call
        await context.call(pay.balance, { account: 'a' })
        // @ts-expect-error a service emits only its own events: authorized
        context.emit.authorized({ id: 'a' })
      }),
    ],
  })
}

/** Values that cannot be represented in JSON. */
export function values(): void {
  const Tagged = z.object({ items: z.array(z.object({ tags: z.set(z.string()) })) })
  const shop = contract('shop', {
    total: query({ input: z.object({ bytes: z.instanceof(Uint8Array) }), output: z.bigint() }),
    tag: command({ input: Shape, refuses: { no: z.map(z.string(), z.int()) } }),
    tagged: event({ payload: Tagged }),
  })
  const api = edge(shop, { only: 'all', deadline: '3s' })
  service(shop, database, {
    handlers: {
      // @ts-expect-error an output is JSON: FieldMustBeJson
      total: () => 1n,
      tag: withPrepare(
        // @ts-expect-error an input is JSON: FieldMustBeJson<"value.bytes">
        async ({ call }) => call(api.total, { bytes: new Uint8Array() }),
        ({ emit, refuse }) => {
          // @ts-expect-error an event is JSON: FieldMustBeJson<"value.items[].tags">
          emit.tagged({ items: [] })
          // @ts-expect-error a business error is JSON: FieldMustBeJson<"value">
          return refuse.no(new Map())
        },
      ),
    },
  })
}

/** Missing or invalid authorization rules. */
export function authorization(): void {
  const handlers = { place, get }
  // @ts-expect-error a service with a public route has rules: authorize
  service(orders, database, { handlers })
  // @ts-expect-error every public route has a rule: place
  service(orders, database, { handlers, authorize: {} })
  // @ts-expect-error only a public route has a rule: get
  service(orders, database, { handlers, authorize: { place: 'anyone', get: 'anyone' } })
  // @ts-expect-error a rule about users needs a principal: "authenticated"
  service(orders, database, { handlers, authorize: { place: 'authenticated' } })
  // @ts-expect-error a principal has a string ID: id
  contract('shop', {}, { principal: z.object({ name: z.string() }) })
  const look = query({ input: Shape, output: z.string(), http: { route: 'GET /look' } })
  service(contract('shop', { look }, { principal: Shape }), database, {
    // @ts-expect-error a rule receives the declared principal: roles
    authorize: { look: ({ principal }) => principal.roles === 'admin' },
    // @ts-expect-error a handler can run without a principal: undefined
    handlers: { look: ({ principal }) => principal.id },
  })
}
