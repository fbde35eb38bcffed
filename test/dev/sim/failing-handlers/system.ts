/**
 * A system with one operation for each way in which a handler can fail. A `line:` comment marks the line
 * that must be reported.
 */
import { get } from 'node:http'
import { connect, type Socket } from 'node:net'
import { withPrepare, event, subscribe } from 'holdfast'
import { command, contract, edge, query, service, sql, system } from 'holdfast/services'
import { kysely } from 'holdfast/kysely'
import { z } from 'zod'

const input = z.object({ n: z.int() })
const read = query({ input, output: z.int() })
const write = command({ input, idempotencyKey: ({ n }) => String(n) })
const remote = command({ input: z.object({ port: z.int() }) })

export const stock = contract('stock', {
  count: read,
  broken: read,
  unknownTable: read,
  soldOut: query({ input, output: z.int(), refuses: { soldOut: z.object({}) } }),
  counted: event({ payload: input }),
})

export const reports = contract('reports', {
  works: read,
  throws: read,
  throwsString: read,
  invalidResponse: read,
  writesInQuery: read,
  throwsInPrepare: read,
  sendsInvalidInput: read,
  ignoresBusinessError: read,
  callsBroken: read,
  reactsToFailure: read,
  throwsSometimes: read,
  insert: write,
  syntaxError: write,
  tooFewParameters: write,
  failsAtCommit: write,
  invalidEvent: write,
  publish: write,
  fetches: remote,
  fetchesWithoutAwait: remote,
  fetchesInPrepare: remote,
  usesHttp: remote,
  opensSocket: remote,
  writesToSocket: remote,
  published: event({ payload: input }),
})

const migrations = new URL('./migrations/', import.meta.url)
const toStock = edge(stock, { only: 'all', deadline: '1s' })

const stockService = service(stock, kysely<{ missing: { id: number } }>({ migrations }), {
  handlers: {
    count: () => 1,
    broken: () => {
      throw new TypeError('a bug in stock') // line: broken
    },
    unknownTable: async ({ tx }) => {
      const rows = await tx.selectFrom('missing').selectAll().execute() // line: unknownTable
      return rows.length
    },
    soldOut: ({ refuse }) => refuse.soldOut({}),
  },
  subscriptions: [
    subscribe(reports.published, async ({ event: { n }, emit }) => /* line: subscriber */ {
      if (n === 1) throw new TypeError('a bug in the subscriber') // line: subscriberThrows
      if (n === 2) emit.counted({ n: 0.5 })
      if (n === 3) await fetch('http://reports/') // line: subscriberFetches
    }),
  ],
})

const reportsService = service(reports, sql({ migrations }), {
  uses: [toStock],
  handlers: {
    works: () => 1,
    throws: () => {
      throw new TypeError('a bug in the handler') // line: throws
    },
    throwsString: async () => Promise.reject('no'), // line: throwsString
    invalidResponse: () => 0.5, // line: invalidResponse
    writesInQuery: async ({ tx }) => {
      await tx.query('insert into items (id) values (1)') // line: writesInQuery
      return 1
    },
    throwsInPrepare: {
      prepare: async () => {
        throw new RangeError('a bug in prepare') // line: throwsInPrepare
      },
      run: () => 1,
    },
    sendsInvalidInput: { prepare: ({ call }) => call(toStock.count, { n: 0.5 }), run: () => 1 },
    ignoresBusinessError: { prepare: ({ call }) => call(toStock.soldOut, { n: 1 }), run: () => 1 },
    callsBroken: { prepare: ({ call }) => call(toStock.broken, { n: 1 }), run: () => 1 },
    reactsToFailure: {
      prepare: async ({ call }) => {
        const { kind } = await call.outcome(toStock.count, { n: 1 })
        if (kind !== 'ok') throw new Error('stock is unavailable')
        await call(toStock.count, { n: 2 })
      },
      run: () => 1,
    },
    throwsSometimes: ({ input: { n } }) => {
      if (n === 7) throw new TypeError('a bug for one input') // line: throwsSometimes
      return n
    },
    insert: async ({ tx, input: { n }, emit }) => {
      await tx.query('insert into items (id) values ($1)', [n])
      emit.published({ n: 0 })
    },
    syntaxError: async ({ tx }) => {
      await tx.query('select 1')
      await tx.query('selec 1') // line: syntaxError
    },
    tooFewParameters: async ({ tx }) => {
      await tx.query('insert into items values ($1, $2)', [1]) // line: tooFewParameters
    },
    failsAtCommit: async ({ tx }) => /* line: failsAtCommit */ {
        await tx.query('insert into items values (1, 1), (2, 1)')
      },
    invalidEvent: ({ emit }) => emit.published({ n: 0.5 }), // line: invalidEvent
    publish: ({ input: { n }, emit }) => emit.published({ n }),
    fetches: async ({ input: { port } }) => {
      await fetch(`http://127.0.0.1:${port}/`) // line: fetches
    },
    fetchesWithoutAwait: ({ input: { port } }) => {
      fetch(`http://127.0.0.1:${port}/`).catch(() => {}) // line: fetchesWithoutAwait
    },
    fetchesInPrepare: {
      prepare: async ({ input: { port } }) => fetch(`http://127.0.0.1:${port}/`).catch(() => {}),
      run: async ({ tx }) => void (await tx.query('select 1')),
    },
    usesHttp: async ({ input: { port } }) => {
      await new Promise((resolve) => void get(`http://127.0.0.1:${port}/`, resolve)) // line: usesHttp
    },
    opensSocket: ({ input: { port } }) => {
      connect(port, '127.0.0.1').destroy() // line: opensSocket
    },
    writesToSocket: withPrepare(
      async ({ input: { port } }) =>
        new Promise<Socket>((resolve) => {
          const socket: Socket = connect(port, '127.0.0.1', () => resolve(socket))
        }),
      ({ prepared: socket }) => {
        socket.write('\r\n') // line: writesToSocket
        socket.destroy()
      },
    ),
  },
})

export const app = system('app', { services: [stockService, reportsService] })
