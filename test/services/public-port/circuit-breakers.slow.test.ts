/**
 * One public client's deadline, disconnect or input does not open a circuit breaker or drain the
 * retry budget for other clients. A callee that is down, hung or broken still opens the breaker.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { z } from 'zod'
import { createClient } from '../../../src/calls/client/client.ts'
import { EVENTS_PATH } from '../../../src/core/http/headers.ts'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import type { PrepareContext } from '../../../src/services/model/operation-handler.ts'
import { withPrepare } from '../../../src/core/model/handler.ts'
import { command, contract, query } from '../../../src/calls/model/contract.ts'
import { event } from '../../../src/core/model/event.ts'
import { edge } from '../../../src/calls/model/edge.ts'
import { external } from '../../../src/services/model/system.ts'
import { service } from '../../../src/services/model/service.ts'
import { subscribe } from '../../../src/core/model/subscription.ts'
import { EVENT_MEDIA_TYPE } from '../../../src/core/events/envelope/envelope.ts'
import { sleep } from '../../../src/core/base/world/wait.ts'
import {
  manualDatabase,
  noDatabase,
  startServices,
  type TestRequest,
} from '../../support/manual-services.ts'
import { ManualWorld } from '../../support/manual-world.ts'

const shape = { input: z.object({ text: z.string() }), output: z.null() }
const back = contract('back', {
  read: query({ ...shape, input: z.object({ text: z.string().max(20) }) }),
})
const middle = contract('middle', { read: query(shape) })
const front = contract('front', {
  near: query({ ...shape, http: { route: 'GET /near' } }),
  far: query({ ...shape, http: { route: 'GET /far' } }),
  cached: query({ ...shape, http: { route: 'GET /cached' } }),
})

function sqlError(code: string): HoldfastError {
  const cause = Object.assign(new Error('rejected'), { code })
  return new HoldfastError('HF_DB_STATEMENT_FAILED', { detail: code, cause })
}

/** `front` calls `back` directly (`/near`) and through `middle` (`/far`). `back` takes 100 ms. */
async function start() {
  const world = new ManualWorld()
  const state = { mode: 'healthy' as 'healthy' | 'hung' | 'down' | 'broken', failuresLeft: 0 }
  const toBack = edge(back, { deadline: '3s' })
  const toMiddle = edge(middle, { deadline: '3s' })
  const toCache = edge(back, { deadline: '3s', ops: { read: { cache: { maxAge: '1s' } } } })
  const read = withPrepare(
    async ({ input }: PrepareContext<{ text: string }>) => {
      const slowMs = input.text === 'slow' ? 1_200 : 100
      await sleep(world.timers, state.mode === 'hung' ? 1e9 : slowMs)
    },
    ({ input: { text } }: { input: { text: string } }) => {
      if (text === 'throw' || state.mode === 'broken') throw new TypeError('cannot handle this')
      if (/^\d{5}$/.test(text)) throw sqlError(text)
      state.failuresLeft -= 1
      if (state.failuresLeft >= 0)
        throw new HoldfastError('HF_DB_CONFLICT', { detail: 'try again' })
      if (state.mode === 'down')
        throw new HoldfastError('HF_DB_UNREACHABLE', { detail: 'no connection' })
      return null
    },
  )
  const running = await startServices(world, [
    service(front, noDatabase, {
      uses: [toBack, toMiddle, toCache],
      authorize: { near: 'anyone', far: 'anyone', cached: 'anyone' },
      handlers: {
        near: withPrepare(
          ({ call, input }) => call(toBack.read, input),
          () => null,
        ),
        far: withPrepare(
          ({ call, input }) => call(toMiddle.read, input),
          () => null,
        ),
        cached: withPrepare(
          ({ call, input }) => call(toCache.read, input),
          () => null,
        ),
      },
    }),
    service(middle, noDatabase, {
      uses: [toBack],
      handlers: {
        read: withPrepare(
          ({ call, input }) => call(toBack.read, input),
          () => null,
        ),
      },
    }),
    service(back, noDatabase, { handlers: { read } }),
  ])
  /** Sends 60 requests, one every 50 ms, and waits for the responses. */
  const flood = async (requestOf: (n: number) => TestRequest): Promise<void> => {
    const responses = []
    for (let n = 0; n < 60; n += 1) {
      responses.push(running.sendPublic(requestOf(n)))
      await world.advance(50)
    }
    await world.run(Promise.all(responses))
  }
  const statusOf = async (path: string): Promise<number> =>
    (await world.run(running.sendPublic({ path: `${path}?text=hello` }))).status
  const hasOpened = (): boolean =>
    running.telemetry.some(
      (each) => each.type === 'call.completed' && each.code === 'HF_CIRCUIT_OPEN',
    )
  return { world, state, flood, statusOf, hasOpened, ...running }
}

const within = (ms: number) => ({ headers: { 'holdfast-deadline-ms': String(ms) } })
const fromMany = (n: number) => ({ remoteAddress: `198.51.100.${n}` })

function leavingAfter(world: ManualWorld, ms: number): Partial<TestRequest> {
  const controller = new AbortController()
  world.timers.after(ms, () => controller.abort())
  return { signal: controller.signal }
}

const attacks: Record<
  string,
  (n: number, world: ManualWorld) => Partial<TestRequest> & { text?: string }
> = {
  'a short deadline': () => within(50),
  'short deadlines from many addresses': (n) => ({ ...within(50), ...fromMany(n) }),
  'a deadline just above the response time': () => within(195),
  'a deadline too short for a slow input': () => ({ ...within(1_400), text: 'slow' }),
  'a disconnect': (_n, world) => leavingAfter(world, 30),
  'an SQL data error': (n) => ({ ...fromMany(n), text: '22021' }),
  'a constraint violation': (n) => ({ ...fromMany(n), text: '23505' }),
  "input that the callee's schema rejects": (n) => ({ ...fromMany(n), text: 'x'.repeat(21) }),
  'input that makes the handler throw': () => ({ text: 'throw' }),
}

for (const path of ['/near', '/far']) {
  for (const [name, attack] of Object.entries(attacks)) {
    test(`${path}: ${name} leaves the breaker closed and the retry budget intact`, async () => {
      const { world, state, flood, statusOf, hasOpened } = await start()

      await flood((n) => {
        const { text = 'hello', ...request } = attack(n, world)
        return { path: `${path}?text=${text}`, ...request }
      })
      await world.advance(200)

      assert.equal(hasOpened(), false)
      state.failuresLeft = 1
      assert.equal(await statusOf(path), 200)
    })
  }

  for (const mode of ['hung', 'down'] as const) {
    test(`${path}: a callee that is ${mode} opens the breaker`, async () => {
      const { state, flood, hasOpened } = await start()
      state.mode = mode

      await flood((n) => ({ path: `${path}?text=hello`, ...(n % 3 === 0 ? within(50) : {}) }))
      await flood(() => ({ path: `${path}?text=hello` }))

      assert.equal(hasOpened(), true)
    })
  }

  test(`${path}: a handler that throws for many clients opens the breaker`, async () => {
    const { state, flood, hasOpened } = await start()
    state.mode = 'broken'

    await flood((n) => ({ path: `${path}?text=hello`, ...fromMany(n) }))

    assert.equal(hasOpened(), true)
  })

  test(`${path}: a hung callee opens the breaker when many clients each allow it 2 s`, async () => {
    const { state, flood, hasOpened } = await start()
    state.mode = 'hung'

    await flood((n) => ({ path: `${path}?text=hello`, ...within(2_000), ...fromMany(n) }))

    assert.equal(hasOpened(), true)
  })
}

test('a client that starts a shared cache fetch and gives up does not fail the others', async () => {
  const { world, sendPublic } = await start()
  const path = '/cached?text=hello'

  const responses = await world.run(
    Promise.all([
      sendPublic({ path, ...within(20) }),
      sendPublic({ path, ...leavingAfter(world, 10) }),
      sendPublic({ path }),
    ]),
  )

  assert.equal(responses[2].status, 200)
  assert.doesNotMatch(world.network.sent[0]?.headers['holdfast-client'] ?? '', /short/)
})

test('a real database: NUL bytes and constraint violations leave the breaker closed, a missing table opens it', async (t) => {
  const notes = contract('notes', { save: command({ input: z.object({ text: z.string() }) }) })
  const own = service(notes, noDatabase, {
    handlers: {
      save: async ({ tx, input }) => {
        // The NUL byte is added here, so that the test does not depend on what the transport accepts.
        await tx.query('insert into notes values ($1)', [input.text.replace('NUL', '\0')])
      },
    },
  })
  const world = new ManualWorld()
  const database = await manualDatabase(world, "create table notes (text text check (text <> ''))")
  t.after(() => database.close())
  const first = service(contract('first', { read: query(shape) }), noDatabase, {
    handlers: { read: () => null },
  })
  await startServices(world, [first, own], { database })
  const call = createClient({ world, resolve: () => 'http://notes:1' })
  const { save } = edge(notes, { deadline: '60s' })
  const codesOf = async (text: string): Promise<string[]> => {
    const codes = new Set<string>()
    for (let n = 0; n < 30; n += 1) {
      const outcome = await call.outcome(save, { text })
      codes.add('error' in outcome ? outcome.error.code : outcome.kind)
    }
    return [...codes]
  }

  assert.deepEqual(await codesOf('NUL'), ['HF_DB_STATEMENT_FAILED'])
  assert.deepEqual(await codesOf(''), ['HF_DB_STATEMENT_FAILED'])
  await database.query('drop table notes')
  assert.deepEqual(await codesOf('hello'), ['HF_DB_STATEMENT_FAILED', 'HF_CIRCUIT_OPEN'])
})

const geo = contract('geo', { read: query({ ...shape, http: { route: 'GET /zip/:text' } }) })
const intake = contract('intake', {
  read: query(shape),
  noted: event({ payload: shape.input, orderingKey: ({ text }) => text }),
})

/**
 * `front` calls the external service `geo` directly (`/near`) and through `intake` (`/far` and a subscriber). For a
 * text that starts with a status, `geo` responds with that status and a body that violates its contract.
 */
async function startWithProvider(t: TestContext) {
  const world = new ManualWorld()
  const database = await manualDatabase(world, 'select 1')
  t.after(() => database.close())
  await world.network.listen({ host: 'geo', port: 1 }, async ({ path }) => {
    const [status] = /\d{3}/.exec(path) ?? []
    const body = Buffer.from(status === undefined ? 'null' : '{}')
    return { status: Number(status ?? 200), headers: { 'content-type': 'application/json' }, body }
  })
  const toGeo = edge(geo, { deadline: '3s', ops: { read: { retry: { maxAttempts: 1 } } } })
  const toIntake = edge(intake, { deadline: '3s', ops: { read: { retry: { maxAttempts: 1 } } } })
  const near = withPrepare(
    ({ call, input }: PrepareContext<{ text: string }>) => {
      if (input.text.startsWith('throw')) throw new TypeError('cannot handle this')
      return call(toGeo.read, input)
    },
    () => null,
  )
  const services = [
    service(front, noDatabase, {
      uses: [toGeo, toIntake],
      authorize: { near: 'anyone', far: 'anyone', cached: 'anyone' },
      handlers: {
        near,
        far: { prepare: ({ call, input }) => call(toIntake.read, input), run: () => null },
        cached: () => null,
      },
      subscriptions: [
        subscribe(intake.noted, {
          prepare: (context) => context.call(toIntake.read, context.event),
          run: () => {},
        }),
      ],
    }),
    service(intake, noDatabase, { uses: [toGeo], handlers: { read: near } }),
  ] as const
  const running = await startServices(world, services, { database, external: [external(geo)] })
  const deliver = (id: string, text: string) => {
    const envelope = {
      specversion: '1.0',
      id,
      source: '/intake',
      type: 'intake.noted',
      time: '2026-01-01T00:00:00.000Z',
      subject: text,
      holdfastedge: 'intake>front',
      data: { text },
    }
    return running.sendInternal({
      method: 'POST',
      path: EVENTS_PATH,
      headers: { 'content-type': EVENT_MEDIA_TYPE },
      readBody: () => Buffer.from(JSON.stringify(envelope)),
    })
  }
  /** The error codes of the calls that 40 requests cause. */
  const codesOf = async (send: (n: number) => Promise<unknown>): Promise<unknown[]> => {
    for (let n = 0; n < 40; n += 1) await send(n)
    const calls = running.telemetry.filter((each) => each.type === 'call.completed')
    return [...new Set(calls.map(({ code }) => code))]
  }
  return { ...running, deliver, codesOf }
}

for (const path of ['/near?text=200', '/far?text=200']) {
  test(`${path}: invalid responses open the breaker only if many clients get them`, async (t) => {
    const { sendPublic, codesOf } = await startWithProvider(t)

    const forOne = await codesOf(() => sendPublic({ path }))
    const forMany = await codesOf((n) => sendPublic({ path, ...fromMany(n) }))

    assert.ok(forOne.includes('HF_RESPONSE_INVALID'), forOne.join())
    assert.ok(!forOne.includes('HF_CIRCUIT_OPEN'))
    assert.ok(forMany.includes('HF_CIRCUIT_OPEN'))
  })
}

for (const [failure, text, opens] of [
  ['a handler error', 'throw', false],
  ['an invalid response', '200', false],
  ['an outage', '502', true],
] as const) {
  test(`a subscriber's calls that fail with ${failure} ${opens ? 'open' : 'do not open'} the breaker`, async (t) => {
    const { deliver, codesOf } = await startWithProvider(t)

    const codes = await codesOf((n) => deliver(`event-${n}`, `${text}-${n}`))

    assert.ok(codes.length > 0)
    assert.equal(codes.includes('HF_CIRCUIT_OPEN'), opens)
  })
}
