import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { LoadBalancer, type Endpoint } from './balancer.ts'
import { QueueSimulator, seededRandom } from '../../../test/support/queue-simulator.ts'

function names(count: number): string[] {
  return Array.from({ length: count }, (_, index) => `${index}`)
}

function createBalancer(count: number): LoadBalancer {
  const balancer = new LoadBalancer()
  balancer.update(names(count), 0)
  return balancer
}

function findEndpoint(balancer: LoadBalancer, id: string): Endpoint {
  const endpoint = balancer.endpoints().find((each) => each.id === id)
  assert.ok(endpoint)
  return endpoint
}

function recordSuccess(
  balancer: LoadBalancer,
  id: string,
  durationMs: number,
  nowMs: number,
): void {
  const endpoint = findEndpoint(balancer, id)
  endpoint.begin()
  endpoint.end({ verdict: 'success', durationMs, nowMs })
}

const unit = fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true })

test('cheaper-of-two-is-picked: the more expensive of two endpoints is never picked', async () => {
  const latency = fc.double({ min: 1, max: 1_000, noNaN: true })
  await fc.assert(
    fc.property(latency, latency, fc.nat({ max: 5 }), unit, unit, (one, other, pending, a, b) => {
      const balancer = createBalancer(2)
      recordSuccess(balancer, '0', one, 0)
      recordSuccess(balancer, '1', other, 0)
      for (let call = 0; call < pending; call += 1) findEndpoint(balancer, '0').begin()
      const rolls = [a, b]

      const picked = balancer.pick(5, () => rolls.shift() ?? 0)

      const costs = balancer.endpoints().map((endpoint) => endpoint.cost(5))
      assert.equal(picked?.cost(5), Math.min(...costs))
    }),
  )
})

test('cheaper-of-two-is-picked: all pairs of distinct endpoints are equally likely', () => {
  const balancer = createBalancer(5)
  const draw = seededRandom(2)
  for (const id of names(5)) recordSuccess(balancer, id, 1 + Number(id), 0)
  const picked = Array.from({ length: 20_000 }, () => balancer.pick(1, draw)?.id)
  const ratios = names(5).map((id) => picked.filter((each) => each === id).length / 20_000)

  // The cheapest endpoint wins four of the ten pairs, and the most expensive wins none.
  for (const [index, expected] of [0.4, 0.3, 0.2, 0.1, 0].entries())
    assert.ok(Math.abs((ratios[index] ?? 1) - expected) < 0.015, ratios.join(' '))
})

test('the latency estimate rises immediately and decays with its time constant', () => {
  const balancer = createBalancer(1)
  recordSuccess(balancer, '0', 10, 0)
  recordSuccess(balancer, '0', 500, 1)
  recordSuccess(balancer, '0', 10, 2)

  assert.ok(findEndpoint(balancer, '0').cost(2) > 499)
  assert.ok(Math.abs(findEndpoint(balancer, '0').cost(10_002) - 500 / Math.E) < 2)
})

test('idle-cost-decays: the cost decays while there are no new samples', async () => {
  await fc.assert(
    fc.property(
      fc.double({ min: 1, max: 5_000, noNaN: true }),
      fc.nat({ max: 40_000 }),
      (ms, age) => {
        const balancer = createBalancer(1)
        recordSuccess(balancer, '0', ms, 0)
        const endpoint = findEndpoint(balancer, '0')

        assert.ok(endpoint.cost(age + 100) <= endpoint.cost(age))
      },
    ),
  )
})

test('unknown-endpoint-gets-one-call: an unknown endpoint gets one call at a time', () => {
  const balancer = createBalancer(2)
  recordSuccess(balancer, '0', 50, 0)
  const picks = Array.from({ length: 20 }, () => {
    const endpoint = balancer.pick(0, () => 0.5)
    endpoint?.begin()
    return endpoint?.id
  })

  assert.equal(picks.filter((id) => id === '1').length, 1)
})

test('new-endpoints-start-slowly: a new endpoint receives less than an equal share of calls in its first second', () => {
  const queueing = new QueueSimulator(4)
  const balancer = createBalancer(4)
  let picks = 0
  let newPicks = 0
  const call = (): void => {
    const endpoint = balancer.pick(queueing.nowMs, queueing.random)
    endpoint?.begin()
    picks += 1
    if (endpoint?.id === '4') newPicks += 1
    const durationMs = queueing.exponentialMs(10)
    queueing.after(durationMs, () =>
      endpoint?.end({ verdict: 'success', durationMs, nowMs: queueing.nowMs }),
    )
  }
  queueing.arrivals(() => 1, call)
  queueing.runUntil(5_000)
  balancer.update(names(5), 5_000)
  const measureRatio = (untilMs: number): number => {
    ;[picks, newPicks] = [0, 0]
    queueing.runUntil(untilMs)
    return newPicks / picks
  }

  const first = measureRatio(6_000)
  measureRatio(16_000)
  const warm = measureRatio(26_000)

  assert.ok(first > 0.005 && first < 0.2, `${first} in the first second`)
  assert.ok(warm > 0.1 && warm < 0.4, `${warm} after slow start`)
})

test('held-endpoints-are-picked-last: during its Retry-After, an endpoint is picked only if there is no alternative', () => {
  const balancer = createBalancer(2)
  const endpoint = findEndpoint(balancer, '0')
  endpoint.begin()
  endpoint.end({ verdict: 'failure', durationMs: 1, nowMs: 0, retryAfterMs: 60_000 })
  recordSuccess(balancer, '1', 30_000, 0)

  for (const nowMs of [0, 25_000, 59_999]) assert.equal(balancer.pick(nowMs, () => 0)?.id, '1')
  assert.equal(
    balancer.pick(
      100,
      () => 0,
      ({ id }) => id === '0',
    )?.id,
    '0',
  )
  assert.equal(balancer.pick(60_000, () => 0)?.id, '0')
})

test('first-failure-penalty-is-bounded: a single failure counts only its duration, and a second consecutive failure incurs the penalty', () => {
  const balancer = createBalancer(2)
  for (const id of names(2)) recordSuccess(balancer, id, 10, 0)
  const endpoint = findEndpoint(balancer, '0')
  const fail = (): void => {
    endpoint.begin()
    endpoint.end({ verdict: 'failure', durationMs: 1, nowMs: 0 })
  }

  fail()
  recordSuccess(balancer, '0', 10, 0)
  fail()
  const afterOne = endpoint.cost(0)
  fail()

  assert.equal(afterOne, 10)
  assert.equal(endpoint.cost(0), 5_000)
})

test('some-endpoint-is-always-picked: an endpoint is picked even if none is allowed, unless there are no endpoints', () => {
  assert.ok(
    createBalancer(3).pick(
      0,
      () => 0,
      () => false,
    ),
  )
  assert.equal(
    new LoadBalancer().pick(0, () => 0),
    undefined,
  )
})

test('an aborted call is no longer pending, and ending a call twice throws', () => {
  const balancer = createBalancer(1)
  const endpoint = findEndpoint(balancer, '0')
  recordSuccess(balancer, '0', 10, 0)
  endpoint.begin()
  endpoint.end({ verdict: 'interrupted', durationMs: 200, nowMs: 0 })

  assert.equal(endpoint.pending(), 0)
  assert.equal(endpoint.cost(0), 200)
  assert.throws(
    () => endpoint.end({ verdict: 'interrupted', durationMs: 2, nowMs: 0 }),
    /has no pending call/,
  )
})

test('an interrupted call can raise the latency estimate but never refreshes it', () => {
  const balancer = createBalancer(1)
  const endpoint = findEndpoint(balancer, '0')
  recordSuccess(balancer, '0', 100, 0)
  const [before, after] = [endpoint.cost(10_000), endpoint.cost(15_000)]
  endpoint.begin()
  endpoint.end({ verdict: 'interrupted', durationMs: 1, nowMs: 10_000 })

  assert.equal(endpoint.cost(10_000), before)
  assert.equal(endpoint.cost(15_000), after)
  endpoint.begin()
  endpoint.end({ verdict: 'interrupted', durationMs: 90, nowMs: 10_000 })
  assert.ok(endpoint.cost(10_000) >= 90)
})

test('an update keeps the state of remaining endpoints, and calls to removed endpoints can still end', () => {
  const balancer = createBalancer(2)
  recordSuccess(balancer, '0', 70, 0)
  const removed = findEndpoint(balancer, '1')
  removed.begin()

  balancer.update(['0', '2', '2'], 0)
  removed.end({ verdict: 'success', durationMs: 1, nowMs: 1 })

  assert.deepEqual(
    balancer.endpoints().map(({ id }) => id),
    ['0', '2'],
  )
  assert.equal(findEndpoint(balancer, '0').cost(0), 70)
})

/**
 * Simulates 11 servers at 1,000 calls per second and 167 ms per call. One takes 2 s per call from
 * 15 s to 45 s.
 */
function ratioWithinOneSecond(
  pick: (balancer: LoadBalancer, queueing: QueueSimulator) => Endpoint | undefined,
): number {
  const queueing = new QueueSimulator(4)
  const balancer = createBalancer(11)
  let calls = 0
  let inTime = 0
  const call = (): void => {
    if (queueing.nowMs >= 60_000) return
    const endpoint = pick(balancer, queueing)
    const isHung = endpoint?.id === '0' && queueing.nowMs >= 15_000 && queueing.nowMs < 45_000
    const durationMs = isHung ? 2_000 : 157 + 20 * queueing.random()
    calls += 1
    if (durationMs <= 1_000) inTime += 1
    endpoint?.begin()
    queueing.after(durationMs, () =>
      endpoint?.end({ verdict: 'success', durationMs, nowMs: queueing.nowMs }),
    )
    queueing.after(1, call)
  }
  queueing.after(0, call)
  queueing.runUntil(64_000)
  return inTime / calls
}

test('when one of eleven servers hangs, 99.9% of calls finish within a second, compared with 95.5% for round robin', () => {
  let next = 0
  const balanced = ratioWithinOneSecond((balancer, { nowMs, random }) =>
    balancer.pick(nowMs, random),
  )
  const roundRobin = ratioWithinOneSecond((balancer) => balancer.endpoints()[(next += 1) % 11])

  assert.ok(balanced > 0.996, `${balanced}`)
  assert.ok(Math.abs(roundRobin - 0.9545) < 0.003, `${roundRobin}`)
})

/**
 * Simulates ten 10 ms servers at 70% load. One fails in 0.5 ms until `recoveredMs`. Returns its
 * fraction of traffic per 10 s.
 */
function failingEndpointRatios(penaltyMs: number, recoveredMs: number): number[] {
  const queueing = new QueueSimulator(5)
  const balancer = new LoadBalancer({ penaltyMs })
  balancer.update(names(10), 0)
  const picks: number[] = []
  const failingPicks: number[] = []
  const count = (list: number[]): void => {
    const span = Math.floor(queueing.nowMs / 10_000)
    list[span] = (list[span] ?? 0) + 1
  }
  queueing.arrivals(
    () => 0.7,
    () => {
      const endpoint = balancer.pick(queueing.nowMs, queueing.random)
      endpoint?.begin()
      const isFailing = endpoint?.id === '0' && queueing.nowMs < recoveredMs
      count(picks)
      if (endpoint?.id === '0') count(failingPicks)
      const durationMs = isFailing ? 0.5 : queueing.exponentialMs(10)
      const verdict = isFailing ? 'failure' : 'success'
      queueing.after(durationMs, () =>
        endpoint?.end({ verdict, durationMs, nowMs: queueing.nowMs }),
      )
    },
  )
  queueing.runUntil(120_000)
  return picks.map((all, span) => (failingPicks[span] ?? 0) / all)
}

test('a replica that fails fast receives no traffic, but attracts extra traffic without the penalty', () => {
  const penalized = failingEndpointRatios(5_000, Number.POSITIVE_INFINITY)
  const unpenalized = failingEndpointRatios(0, Number.POSITIVE_INFINITY)

  assert.ok(Math.max(...penalized) < 0.001, `${Math.max(...penalized)}`)
  assert.ok((unpenalized[11] ?? 0) > 0.15, `${unpenalized[11]}`)
})

test('idle-cost-decays: a penalized endpoint regains its traffic within three time constants of recovering', () => {
  const ratios = failingEndpointRatios(5_000, 40_000)

  assert.ok((ratios[3] ?? 1) < 0.001, `${ratios[3]}`)
  assert.ok((ratios[7] ?? 0) > 0.08, `${ratios[7]}`)
})

test('trials-go-to-last-success: trials go to each endpoint in turn, and stay with one only while it succeeds', () => {
  const balancer = new LoadBalancer()
  balancer.update(['a', 'b', 'c'], 0)
  const verdicts = [
    'interrupted',
    'failure',
    'success',
    'success',
    'interrupted',
    'failure',
    'success',
  ] as const

  const picked = verdicts.map((verdict, nowMs) => {
    const endpoint = balancer.pickForTrial() ?? assert.fail()
    endpoint.begin()
    endpoint.end({ verdict, durationMs: 1, nowMs })
    return endpoint.id
  })

  assert.equal(picked.join(''), 'abcccab')
})
