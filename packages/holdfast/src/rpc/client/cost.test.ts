/**
 * Goal: a call that is answered at once costs what its promises need, and no more. Method: a world that
 * counts what is asked of it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, edge, query, type Schema } from '../../model/index.ts'
import type { Fact } from '../../telemetry/index.ts'
import type { OutgoingRequest, Timers, World } from '../../world/index.ts'
import { ManualWorld } from '../../../../../test/support/manual-world.ts'
import { standaloneCaller } from './client.ts'

/** A world in which each glance at the clock is counted, and time passes when somebody says so. */
class CountingWorld implements World {
  readonly random = new ManualWorld().random
  readonly sent: OutgoingRequest[] = []
  nowMs = 0
  readings = 0
  timersLeft = 0
  readonly clock = {
    monotonicMs: (): number => {
      this.readings += 1
      return this.nowMs
    },
    wallMs: (): number => assert.fail('no moment of the wall is sent'),
  }
  readonly timers: Timers = {
    after: () => assert.fail('a function is made for a timer'),
    at: () => {
      this.timersLeft += 1
      return { cancel: () => void (this.timersLeft -= 1) }
    },
  }
  readonly network = {
    send: async (_origin: string, request: OutgoingRequest) => {
      this.sent.push(request)
      return { status: 204, headers: {}, body: new Uint8Array() }
    },
    listen: () => assert.fail('nobody listens here'),
  }
}

function schema(check: () => void): Schema<undefined> {
  const validate = (): { value: undefined } => {
    check()
    return { value: undefined }
  }
  return { '~standard': { version: 1, vendor: 'test', validate } }
}

function asking(world: CountingWorld, check: () => void, observe?: (fact: Fact) => void) {
  const quick = contract('quick', {
    ask: query({ input: schema(check), output: schema(() => {}) }),
  })
  const governed = edge(quick, { deadline: '1s', ops: { ask: { retry: 2, breaker: {} } } })
  const call = standaloneCaller({
    world,
    resolve: () => 'http://quick:1',
    ...(observe === undefined ? {} : { observe }),
  })
  return async (): Promise<void> => {
    await call(governed.ask, undefined)
  }
}

test('a call that is answered at once looks at the clock three times, and takes its timer back', async () => {
  const world = new CountingWorld()
  const ask = asking(world, () => {})
  await ask()
  world.readings = 0

  await ask()

  assert.deepEqual([world.readings, world.timersLeft, world.sent.length], [3, 0, 2])
})

test('what the check of an input takes, no attempt has any more', async () => {
  const world = new CountingWorld()
  const ask = asking(world, () => {
    world.nowMs += 300
  })

  await ask()

  // Of the 700 ms that are left, the first of three attempts has six tenths.
  assert.equal(world.sent[0]?.headers['holdfast-deadline-ms'], '420')
})

test('who listens is told of each call, and how long it took, its check included', async () => {
  const world = new CountingWorld()
  const facts: Fact[] = []
  const check = (): void => {
    world.nowMs += 300
  }

  await asking(world, check, (fact) => void facts.push(fact))()

  assert.deepEqual(
    facts.map((fact) => fact.fact === 'called' && [fact.ended, fact.attempts, fact.tookMs]),
    [['done', 1, 300]],
  )
})

test('a signal is made for a request when somebody asks for it, and it is over with the call', async () => {
  const world = new CountingWorld()
  await asking(world, () => {})()
  const [request] = world.sent

  assert.equal(request?.abort?.aborted, false)
  assert.equal(request?.signal.aborted, false)
  assert.equal(request?.signal, request?.signal)
})
