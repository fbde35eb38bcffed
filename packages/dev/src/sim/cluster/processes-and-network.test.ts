/**
 * Tests of simulated processes and the network, without databases. Each test runs a few processes
 * for some simulated seconds and checks what they observed.
 */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { randomBytes, randomInt } from 'node:crypto'
import { test } from 'node:test'
import {
  fetchText,
  recordingService,
  unresponsiveService,
  smallWorld,
} from '../../../../../test/support/small-world.ts'
import type { ProcessMain } from '../kernel/process.ts'

/** Creates a program that sends `count` requests sequentially. */
function createSender(count: number, responses: string[], gapMs = 10): ProcessMain {
  return async ({ world }) => {
    for (let index = 0; index < count; index += 1) {
      responses.push(await fetchText(world, 'http://b', `/${index}`))
      await new Promise<void>((resolve) => void world.timers.after(gapMs, resolve))
    }
  }
}

test('crashed-code-never-resumes: no timer, response or finally block runs after a crash', async () => {
  const log: string[] = []
  const program: ProcessMain = async ({ name, world }) => {
    const record = (what: string): void => void log.push(`${name} ${what}`)
    setInterval(() => record('interval'), 10)
    void (async () => {
      try {
        await fetchText(world, 'http://b', '/')
        record('responded')
      } finally {
        record('finally')
      }
    })()
    void Promise.reject(new Error('caught')).catch(() => record('caught'))
    await new Promise((resolve) => setTimeout(resolve, 1_000))
    record('slept')
  }
  const world = smallWorld({ a: program, b: unresponsiveService })

  await world.run(25)
  world.processes.get('a')?.crash('test')
  await world.run(2_000)

  assert.deepEqual(log, ['a#1 caught', 'a#1 interval', 'a#1 interval'])
})

test('one-live-incarnation: a restarted process is a new incarnation whose monotonic clock is reset', async () => {
  const seen: string[] = []
  const world = smallWorld({
    a: ({ name, world: { clock } }) =>
      void seen.push(`${name} ${clock.monotonicMs()} ${Date.now()}`),
  })

  await world.run(100)
  world.processes.get('a')?.crash('test')
  world.processes.get('a')?.start(50)
  await world.run(100)

  const epoch = Date.UTC(2026, 0, 5)
  assert.deepEqual(seen, [`a#1 40 ${epoch}`, `a#2 40 ${epoch + 150}`])
})

test('a paused process does nothing until it resumes, and its timers fire late', async () => {
  const firedMs: number[] = []
  const world = smallWorld({
    a: ({ world: { clock, timers } }) =>
      void timers.after(10, () => firedMs.push(clock.monotonicMs() - 40)),
  })

  await world.run(5)
  world.processes.get('a')?.pause(100)
  await world.run(200)

  assert.deepEqual(firedMs, [105])
})

test('lost-messages-raise-no-error: when a response is lost, the request is served but the caller times out', async () => {
  const served: string[] = []
  const responses: string[] = []
  const world = smallWorld(
    { a: createSender(200, responses), b: recordingService(served) },
    { allowed: ['response-loss'] },
  )

  await world.run(60_000)

  const lost = responses.flatMap((response, index) =>
    response === 'HF_CONNECTION_LOST' ? [index] : [],
  )
  assert.equal(served.length, 200)
  assert.ok(lost.length > 0)
  assert.deepEqual(
    world.faults.fired,
    lost.map((index) => `response-loss:a>b#${index}`),
  )
})

test('a lost request is not served, and the caller times out', async () => {
  const served: string[] = []
  const responses: string[] = []
  const world = smallWorld(
    { a: createSender(200, responses), b: recordingService(served) },
    { allowed: ['request-loss'] },
  )

  await world.run(60_000)

  const lost = responses.flatMap((response, index) =>
    response === 'HF_CONNECTION_LOST' ? [index] : [],
  )
  assert.ok(lost.length > 0)
  assert.equal(served.length, 200 - lost.length)
  assert.ok(lost.every((index) => !served.includes(`b#1 /${index}`)))
})

test('a duplicated request is served twice, and the caller receives one response', async () => {
  const served: string[] = []
  const responses: string[] = []
  const world = smallWorld(
    { a: createSender(200, responses), b: recordingService(served) },
    { allowed: ['duplicate'] },
  )

  await world.run(60_000)

  const twice = world.faults.fired.map((name) => `/${name.split('#')[1] ?? ''}`)
  assert.ok(twice.length > 0)
  assert.deepEqual(
    responses,
    responses.map((_, index) => `/${index}`),
  )
  for (const path of responses) {
    const times = served.filter((each) => each === `b#1 ${path}`).length
    assert.equal(times, twice.includes(path) ? 2 : 1, path)
  }
})

test('a delayed request is served after its caller has timed out', async () => {
  const served: string[] = []
  const responses: string[] = []
  const world = smallWorld(
    { a: createSender(100, responses), b: recordingService(served) },
    { allowed: ['delay'] },
  )

  await world.run(60_000)

  assert.ok(world.faults.fired.length > 0)
  assert.equal(served.length, 100)
  assert.ok(responses.includes('HF_CONNECTION_LOST'))
})

test('cut-link-drops-messages: a partition blocks both directions and then heals', async () => {
  const [responsesToA, responsesToB, served]: [string[], string[], string[]] = [[], [], []]
  const createPeer =
    (target: string, responses: string[]): ProcessMain =>
    async (incarnation) => {
      await recordingService(served)(incarnation)
      const { timers } = incarnation.world
      for (let index = 0; index < 3; index += 1) {
        responses.push(await fetchText(incarnation.world, target, `/${index}`, 300))
        await new Promise<void>((resolve) => void timers.after(600, resolve))
      }
    }
  const world = smallWorld({
    a: createPeer('http://b', responsesToA),
    b: createPeer('http://a', responsesToB),
  })

  await world.run(300)
  world.network.links.cut('b', 'a', 1_000)
  await world.run(3_000)

  assert.deepEqual(responsesToA, ['/0', 'HF_CONNECTION_LOST', '/2'])
  assert.deepEqual(responsesToB, ['/0', 'HF_CONNECTION_LOST', '/2'])
  assert.equal(served.length, 4)
})

test('down-process-refuses-connections: a stopped process refuses connections, and a crash during a request loses the connection', async () => {
  const responses: string[] = []
  const world = smallWorld({ a: createSender(40, responses, 0), b: unresponsiveService })

  for (let time = 0; time < 20; time += 1) {
    await world.run(60)
    world.processes.get('b')?.crash('test')
    await world.run(20)
    world.processes.get('b')?.start()
    await world.run(600)
  }

  assert.ok(responses.includes('HF_CALL_NOT_SENT'))
  assert.ok(responses.includes('HF_CONNECTION_LOST'))
})

test('faults-are-independent: removing one fault does not change the others', async () => {
  const all = await listLostResponses({})
  const remaining = all.filter((_, index) => index !== 1)

  assert.ok(all.length > 3)
  assert.deepEqual(await listLostResponses({ only: remaining }), remaining)
})

async function listLostResponses(options: {
  only?: readonly string[]
}): Promise<readonly string[]> {
  const programs = { a: createSender(300, []), b: recordingService([]) }
  const world = smallWorld(programs, { seed: 5, allowed: ['response-loss'], ...options })
  await world.run(200_000)
  return world.faults.fired
}

test('the same seed gives the same hash, and a different seed gives a different hash', async () => {
  assert.equal(await hashOf(1), await hashOf(1))
  assert.notEqual(await hashOf(1), await hashOf(2))
})

async function hashOf(seed: number): Promise<string> {
  const allowed = ['request-loss', 'duplicate', 'delay', 'response-loss'] as const
  const world = smallWorld({ a: createSender(50, []), b: recordingService([]) }, { seed, allowed })
  await world.run(60_000)
  return world.trace.hash
}

test('user code sees the simulated clock, timers, randomness and network', async () => {
  const seen: unknown[] = []
  const program: ProcessMain = async () => {
    const before = performance.now()
    await new Promise((resolve) => setTimeout(resolve, 5_000))
    seen.push(new Date().toISOString(), performance.now() - before)
    seen.push(crypto.randomUUID(), Math.random())
    const response = await fetch('http://b/hello', { signal: AbortSignal.timeout(1_000) })
    seen.push(response.status, await response.text())
    seen.push(await fetch('http://b:81/').catch((error: unknown) => String(error)))
  }
  const run = async (): Promise<unknown[]> => {
    seen.length = 0
    await smallWorld({ a: program, b: recordingService([]) }).run(10_000)
    return [...seen]
  }

  const first = await run()

  assert.deepEqual(first.slice(0, 2), ['2026-01-05T00:00:05.000Z', 5_000])
  assert.deepEqual(first.slice(4), [200, '/hello', 'TypeError: fetch failed'])
  assert.deepEqual(await run(), first)
})

test('callbacks run in the async context that registered them', async () => {
  const seen: unknown[] = []
  const request = new AsyncLocalStorage<string>()
  const record = (): void => void seen.push(request.getStore())
  const program: ProcessMain = () => {
    request.run('one', () => {
      setImmediate(record)
      setTimeout(record, 1)
      const ticks = setInterval(record, 10)
      setTimeout(() => clearInterval(ticks), 25)
      AbortSignal.timeout(3).addEventListener('abort', record)
      randomBytes(4, record)
      randomInt(4, record)
    })
    setTimeout(record, 100)
  }

  await smallWorld({ a: program }).run(200)

  assert.deepEqual(seen, [...Array.from({ length: 7 }, () => 'one'), undefined])
})

test('every-patch-is-undone: globals are real outside the simulation and are restored afterward', async () => {
  const before = globals()
  const realYear = new Date().getFullYear()
  const world = smallWorld({ a: () => {} })

  const running = world.run(10)
  assert.equal(new Date().getFullYear(), realYear)
  await running

  assert.deepEqual(globals(), before)
})

function globals(): unknown[] {
  const properties: [object, string][] = [
    [globalThis, 'Date'],
    [globalThis, 'setTimeout'],
    [globalThis, 'fetch'],
    [Math, 'random'],
    [crypto, 'randomUUID'],
    [AbortSignal, 'timeout'],
  ]
  return properties.map(([target, key]): unknown => Reflect.get(target, key))
}

test('an uncaught error crashes its process and is reported with its source line', async () => {
  const world = smallWorld({
    thrower: () => {
      setTimeout(() => {
        throw new Error('thrown')
      }, 10)
    },
    rejecter: () => {
      setTimeout(() => void Promise.reject(new Error('rejected')), 10)
    },
  })

  await world.run(100)

  const reported = world.violations.map((each) => each.replace(/\.ts:\d+/, '.ts:LINE'))
  assert.deepEqual(reported.toSorted(), [
    'uncaught rejecter#1: Error: rejected (cluster/processes-and-network.test.ts:LINE)',
    'uncaught thrower#1: Error: thrown (cluster/processes-and-network.test.ts:LINE)',
  ])
  assert.equal(world.processes.get('thrower')?.alive, undefined)
})

test('real I/O from simulated code is reported with its source line', async () => {
  const { statfs } = await import('node:fs/promises')
  const world = smallWorld({
    a: async () => {
      await statfs(import.meta.filename)
    },
  })

  await world.run(10)

  assert.match(
    world.violations[0] ?? '',
    /^unsimulated-io a#1: accessed a real file \(\w+\) at cluster\/processes-and-network\.test\.ts:\d+/,
  )
})
