/**
 * Mistakes that users of other workflow engines have reported, and correct programs that look like them.
 */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import {
  getRandomValues,
  randomBytes,
  randomFillSync,
  randomInt,
  randomUUID,
  randomUUIDv7,
} from 'node:crypto'
import { after, test } from 'node:test'
import { workflow, type WorkflowSnapshot, type WorkflowSteps } from 'holdfast'
import { command, compensation, contract, edge, service, system } from 'holdfast/services'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'
import { latency } from '../../../examples/recipes/latency.ts'
import { byId, database, Id } from './kit.ts'
import { byLevel } from '../../support/level.ts'

const hotel = contract('hotel', {
  reserve: command({ input: Id, refuses: { full: Id }, idempotencyKey: 'from-caller' }),
  release: compensation('reserve'),
})
const trips = contract('trips', { start: command({ input: Id }), get: command({ input: Id }) })
const rooms = edge(hotel, { only: 'all', deadline: '3s' })

type Steps = WorkflowSteps<typeof trips, unknown, { id: string }, { poke: null }>
type Body = (w: Steps, id: string) => Promise<unknown>

const storage = new AsyncLocalStorage<string>()
const effects: string[] = []
let body: Body
let found: WorkflowSnapshot<unknown> | undefined

const note = (line: unknown): void => void effects.push(String(line))
const say = (w: Steps, line: unknown, name = 'say') => w.step(name, () => note(line))

/** Its first step shows whether a mistake repeats or compensates an effect. */
const trap = workflow(trips, database, {
  ...byId,
  name: 'trap',
  events: { poke: z.null() },
  async run(w, { id }) {
    await w.step('hold', () => note('hold'), { compensate: () => note('free') })
    return body(w, id)
  },
})

const services = [
  service(trips, database, {
    uses: [rooms],
    workflows: [trap],
    handlers: {
      start: async ({ workflows, input }) => void (await workflows.start(trap, input)),
      get: async ({ workflows, input }) => void (found = await workflows.get(trap, input.id)),
    },
  }),
  service(hotel, database, {
    handlers: {
      reserve: ({ input, refuse }) =>
        input.id === 'full' ? refuse.full(input) : note(`reserve ${input.id}`),
      release: ({ input }) => note(`release ${input.id}`),
    },
  }),
]

const app = await startTestSystem(system('travel', { services }))
after(() => app.stop())

/** Starts a run, and gives it time for its first attempts. */
async function start(given: Body): Promise<void> {
  await app.reset()
  body = given
  effects.length = 0
  await app.client(trips).start({ id: 'a' })
  await app.advance('5s')
}

async function read(): Promise<WorkflowSnapshot<unknown> | undefined> {
  await app.client(trips).get({ id: 'a' })
  return found
}

const SOURCES: Readonly<Record<string, () => unknown>> = {
  'Date.now()': () => Date.now(),
  'new Date()': () => new Date(),
  'Date()': () => Date(),
  'Temporal.Now.instant()': () => Temporal.Now.instant(),
  'Temporal.Now.plainDateISO()': () => Temporal.Now.plainDateISO(),
  'Temporal.Now.timeZoneId()': () => Temporal.Now.timeZoneId(),
  'dateTimeFormat.format()': () => new Intl.DateTimeFormat().format(),
  'process.hrtime.bigint()': () => process.hrtime.bigint(),
  'performance.timeOrigin': () => performance.timeOrigin,
  'randomUUIDv7()': () => randomUUIDv7(),
  'performance.now()': () => performance.now(),
  'Math.random()': () => Math.random(),
  'crypto.randomUUID()': () => crypto.randomUUID(),
  'crypto.getRandomValues(array)': () => getRandomValues(new Uint8Array(1)),
  'randomUUID()': () => randomUUID(),
  'randomBytes(size)': () => randomBytes(1),
  'randomInt(max)': () => randomInt(9),
  'randomFillSync(buffer)': () => randomFillSync(new Uint8Array(1)),
}

/** Each has its name, its message, and the effects that follow `hold`. */
const MISTAKES: readonly (readonly [string, RegExp, readonly string[], Body])[] = [
  ...Object.entries(SOURCES).map(([source, use]): (typeof MISTAKES)[number] => {
    const text = source.replaceAll(/[.()]/g, '\\$&')
    const message = `uses ${text} after step 'hold'.*Move it into a step.*=> ${text}`
    return [`${source} outside a step`, new RegExp(message), [], (w) => say(w, use())]
  }),
  [
    'a repeated name',
    /Step 'say' is used twice.*`say:\$\{n\}`/,
    ['1'],
    async (w) => {
      for (const n of [1, 2]) await say(w, n)
    },
  ],
  [
    'an argument that would be ignored',
    /`w.sleep`: it got 3 arguments, but takes at most 2/,
    [],
    (w) => w.sleep('coolOff', '1s', ...([{ compensate: false }] as unknown as [])),
  ],
  [
    'a missing await',
    /Step 'coolOff' is not awaited, so the function has not slept/,
    ['too early'],
    async (w) => {
      void w.sleep('coolOff', '1d')
      await say(w, 'too early')
    },
  ],
  [
    'a nested step',
    /Step 'inner' is inside step 'outer'.*move it out/,
    ['outer'],
    (w) =>
      w.step('outer', async () => {
        note('outer')
        await say(w, 'inner', 'inner')
      }),
  ],
  [
    'an await of other I/O',
    /not a step, after step 'hold'. Move that into `w.step`/,
    [],
    (w) => latency(500).then(() => say(w, 'late')),
  ],
  [
    'a result that cannot be stored',
    /Step 'mail'.*cannot be stored: .*an instance of Map would lose its content/,
    ['sent'],
    (w) =>
      w.step('mail', () => {
        note('sent')
        return new Map()
      }),
  ],
  [
    'a bug in the function',
    /SyntaxError.*Fix it and deploy/,
    [],
    async (w) => JSON.parse(await w.step('get', () => '{')),
  ],
  [
    'an abort after the pivot',
    /aborted the run: late. That is after the pivot.*Handle it in the function/,
    ['reserve suite'],
    async (w) => {
      await w.call('book', rooms.reserve, { id: 'suite' }, { pivot: true })
      w.abort('late')
    },
  ],
]

for (const [name, message, expected, mistake] of MISTAKES)
  test(`${name} fails the test and parks the run, which repeats and compensates nothing`, async () => {
    await assert.rejects(start(mistake), (error) => {
      // A bug is reported with the error that the function has thrown.
      return error instanceof SyntaxError || message.test(String(error))
    })
    await app.advance(byLevel({ push: '3s', full: '10s' }))

    const run = await read()
    assert.match(run?.error ?? '', message)
    assert.deepEqual([run?.status, effects], ['parked', ['hold', ...expected]])
  })

test('a branch on a variable that a step assigns fails the test', async () => {
  const started = start(async (w) => {
    let isOk = false
    await w.step('check', () => void (isOk = true))
    if (isOk) await say(w, 'ok')
  })

  await assert.rejects(started, /After step 'check', a replay.*differs.*Return a value/)
  assert.deepEqual(effects, ['hold'])
})

const logged = (w: Steps, name: string, work: () => void) => w.step(name, () => work())

const OUTER_VARIABLES: Readonly<Record<string, Body>> = {
  async cents(w) {
    let cents = 0
    await w.step('price', () => void (cents = 500))
    await say(w, cents)
  },
  async prices(w) {
    const prices = new Map<string, number>()
    await w.transaction('price', () => void prices.set('mug', 500))
    await w.sleep('nap', '1s')
    await w.step('say', () => note(prices.size))
  },
  async dueDates(w) {
    const dueDates = new Map([['mug', Temporal.PlainDate.from('2027-03-01')]])
    await w.step('price', () => void dueDates.set('mug', Temporal.PlainDate.from('2027-04-01')))
    await w.step('say', () => note(dueDates.size))
  },
  async total(w) {
    let total = 0
    await logged(w, 'price', () => void (total = 500))
    await w.step('say', () => note(total))
  },
  async cart(w) {
    const cart = { w, cents: 0, add: (cents: number) => void (cart.cents += cents) }
    await w.step('price', () => cart.add(500))
    await w.step('say', () => note(cart.cents))
  },
  async order(w) {
    const order = await w.step('load', () => ({ cents: 0 }))
    const charge = () => void (order.cents = 500)
    await w.step('price', () => charge())
    await w.step('say', () => note(order.cents))
  },
}

for (const [name, mistake] of Object.entries(OUTER_VARIABLES))
  test(`a change to the variable ${name} that reaches only a later step fails the test`, async () => {
    await assert.rejects(start(mistake), new RegExp(`After step 'price'.*variable \`${name}\``))
    assert.deepEqual(effects, ['hold'])
  })

test('code that no longer fits the journal parks the run', async () => {
  await start((w) => w.sleep('nap', '10s'))
  body = (w) => say(w, 'changed')
  await app.advance('10s')

  assert.match((await read())?.error ?? '', /has the step 'nap'.*'say'.*`w.since`/)
  assert.deepEqual(effects, ['hold'])
})

/** Each has its name, its status, and the effects that follow `hold`. */
const CORRECT: readonly (readonly [string, string, readonly string[], Body])[] = [
  [
    'a catch around a sleep catches nothing',
    'completed',
    ['finally'],
    async (w) => {
      try {
        await w.sleep('nap', '1s')
      } catch {
        await say(w, 'caught', 'caught')
      } finally {
        await say(w, 'finally')
      }
    },
  ],
  [
    'an abort that is caught still compensates',
    'compensated',
    ['free'],
    async (w) => {
      await w.step('check', () => w.abort('fraud')).catch(() => {})
      await say(w, 'paid out')
    },
  ],
  [
    'a race of steps keeps its winner after both have ended',
    'completed',
    ['fast'],
    async (w) => {
      const slow = w.step('a', () => latency(500).then(() => 'slow'))
      const winner = await Promise.race([slow, w.step('b', () => 'fast')])
      await w.sleep('nap', '2s')
      await say(w, winner)
    },
  ],
  [
    'a slow step can race with a sleep, and be awaited afterward',
    'completed',
    ['slow', 'shipped'],
    async (w) => {
      const shipping = w.step('ship', () => latency(2_000).then(() => 'shipped'))
      if (!(await Promise.race([shipping, w.sleep('limit', '1s')]))) await say(w, 'slow', 'warn')
      await say(w, await shipping)
    },
  ],
  [
    'the sleeping loser of a race is dropped',
    'completed',
    ['shipped'],
    (w) =>
      Promise.race([say(w, 'shipped'), w.sleep('limit', '1s').then(() => say(w, 'slow', 'warn'))]),
  ],
  [
    "steps, transactions and compensations keep the caller's AsyncLocalStorage",
    'compensated',
    ['a', 'b', 'undefined', 'b', 'a', 'free'],
    async (w) => {
      const look = () => note(storage.getStore())
      await storage.run('a', () => w.step('a', look, { compensate: look }))
      await storage.run('b', () => w.transaction('b', look, { compensate: look }))
      await w.step('outside', look)
      w.abort('done')
    },
  ],
  [
    'a refusal in Promise.all compensates the other call',
    'compensated',
    ['reserve single', 'release single', 'free'],
    (w) =>
      Promise.all(
        ['single', 'full'].map((id) =>
          w.call(id, rooms.reserve, { id }, { compensate: rooms.release }),
        ),
      ),
  ],
  [
    'a date and a bigint come back from the journal',
    'completed',
    ['5 bigint'],
    async (w) => {
      const { at, size } = await w.step('stat', () => ({ at: new Date(5), size: 1n }))
      await say(w, `${at.getTime()} ${typeof size}`)
    },
  ],
  [
    'steps may use the clock and randomness, and the function may compute dates',
    'completed',
    ['1970'],
    async (w) => {
      await w.step('all', () => Object.values(SOURCES).map((use) => String(use())))
      await say(w, new Date(Date.parse('1970-06-01')).getUTCFullYear())
    },
  ],
  [
    'the function may change its own variables, and a step may keep a client in one',
    'completed',
    ['1,2'],
    async (w) => {
      const seen: number[] = []
      let client: { get(n: number): number } | undefined
      for (const n of [1, 2])
        seen.push(await w.step(`get:${n}`, () => (client ??= { get: (each) => each }).get(n)))
      await w.step('say', () => note(seen))
    },
  ],
  [
    'a later step may use a constant that does not exist yet when an earlier one ends',
    'completed',
    ['1'],
    async (w) => {
      await w.step('first', () => 0)
      const later = await w.step('second', () => 1)
      await w.step('say', () => note(later))
    },
  ],
  [
    'steps may be taken out of their object, wrapped, and run in parallel',
    'completed',
    ['6'],
    async (w) => {
      // oxlint-disable-next-line typescript/unbound-method -- The steps do not use `this`.
      const { step, sleep } = w
      const context = { w, sum: 0 }
      const add = async (n: number) => {
        await sleep(`nap:${n}`, `${n}s`)
        const value = await step(`get:${n}`, () => n)
        context.sum += value
      }
      await Promise.all([1, 2, 3].map(add))
      await logged(w, 'say', () => note(context.sum))
    },
  ],
  [
    "a result's schema applies its defaults",
    'completed',
    ['EUR'],
    async (w) => {
      const result = z.object({ currency: z.string().optional().default('EUR') })
      const price = await w.step('price', (): { currency?: string | undefined } => ({}), { result })
      await say(w, price.currency)
    },
  ],
  [
    'a cycle repeats its steps',
    'completed',
    ['hold'],
    async (w, id) => (id === 'a' ? w.again({ id: 'b' }) : undefined),
  ],
]

for (const [name, status, expected, program] of CORRECT)
  test(name, async () => {
    await start(program)

    assert.deepEqual([(await read())?.status, effects], [status, ['hold', ...expected]])
  })
