import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { OutlierDetector } from './outlier-detection.ts'
import { seededRandom } from '../../../test/support/queue-simulator.ts'

const middle = (): number => 0.5

function names(count: number): string[] {
  return Array.from({ length: count }, (_, index) => `endpoint ${index}`)
}

function createDetector(count: number): OutlierDetector {
  const detector = new OutlierDetector()
  detector.update(names(count))
  return detector
}

function fail(detector: OutlierDetector, id: string, times: number, nowMs: number): boolean[] {
  return Array.from({ length: times }, () =>
    detector.record({ id, verdict: 'failure', beganMs: nowMs, nowMs }, middle),
  )
}

test('ejections-are-bounded: at most half of the endpoints are ejected, even if all of them fail', () => {
  for (const [count, most] of [
    [1, 0],
    [2, 1],
    [3, 1],
    [4, 2],
    [5, 2],
    [20, 10],
  ] as const) {
    const detector = createDetector(count)
    for (const id of names(count)) fail(detector, id, 100, 0)

    assert.equal(detector.ejectedCount(0), most, `of ${count}`)
    // panic-makes-all-eligible: the ejections apply only while an endpoint in service works.
    assert.ok(names(count).every((id) => detector.isEligible(id, 0)))
    const last = names(count).at(-1) ?? ''
    detector.record({ id: last, verdict: 'success', beganMs: 0, nowMs: 0 }, () => 0.5)
    assert.equal(names(count).filter((id) => !detector.isEligible(id, 0)).length, most)
  }
})

test('ejections-are-bounded, ejection-period-backs-off: any sequence of results respects the ejection limit and duration', async () => {
  const result = fc.record({
    which: fc.nat({ max: 4 }),
    isSuccess: fc.boolean(),
    waitMs: fc.nat({ max: 2_000 }),
    roll: fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }),
  })
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 5 }), fc.array(result), (count, results) => {
      const detector = createDetector(count)
      let nowMs = 0
      for (const { which, isSuccess, waitMs, roll } of results) {
        nowMs += waitMs
        const id = `endpoint ${which}`
        const verdict = isSuccess ? 'success' : 'failure'
        const isEjected = detector.record({ id, verdict, beganMs: nowMs, nowMs }, () => roll)
        assert.ok(detector.ejectedCount(nowMs) <= Math.floor(count / 2))
        if (!isEjected) continue
        assert.equal(detector.isEligible(id, nowMs + 499), false)
        assert.equal(detector.isEligible(id, nowMs + 90_000), true)
      }
    }),
  )
})

test('ejection-needs-failures: five consecutive failures eject an endpoint, but four followed by a success do not', () => {
  const detector = createDetector(2)
  assert.deepEqual(fail(detector, 'endpoint 0', 4, 0), [false, false, false, false])
  detector.record({ id: 'endpoint 0', verdict: 'success', beganMs: 0, nowMs: 0 }, middle)
  for (let good = 0; good < 40; good += 1)
    detector.record({ id: 'endpoint 0', verdict: 'success', beganMs: 0, nowMs: 0 }, middle)

  assert.deepEqual(fail(detector, 'endpoint 0', 5, 0), [false, false, false, false, true])
})

function isEjectedBySuccessRate(gapMs: number): boolean {
  const detector = createDetector(2)
  return 'ssfssfssff'.split('').some((letter, index) => {
    const nowMs = index * gapMs
    const verdict = letter === 's' ? 'success' : 'failure'
    return detector.record({ id: 'endpoint 0', verdict, beganMs: nowMs, nowMs }, middle)
  })
}

test('ejection-needs-failures: a success rate below 80% over ten calls in ten seconds ejects, and older calls do not count', () => {
  assert.equal(isEjectedBySuccessRate(100), true)
  assert.equal(isEjectedBySuccessRate(5_000), false)
})

/**
 * Returns the average number of ejected endpoints over two minutes, given the failure rates of four
 * endpoints.
 */
function averageEjected(failureRates: readonly number[]): number {
  const detector = createDetector(4)
  const draw = seededRandom(7)
  let out = 0
  for (let call = 0; call < 30_000; call += 1) {
    const nowMs = call * 4
    const [id, failureRate] = [`endpoint ${call % 4}`, failureRates[call % 4] ?? 0]
    const verdict = draw() < failureRate ? 'failure' : 'success'
    if (detector.isEligible(id, nowMs))
      detector.record({ id, verdict, beganMs: nowMs, nowMs }, draw)
    out += detector.ejectedCount(nowMs) / 30_000
  }
  return out
}

test('common-failures-eject-nothing: failures common to all endpoints eject none, but a clearly worse endpoint is ejected', () => {
  const uniform = averageEjected([0.3, 0.3, 0.3, 0.3])
  const worse = averageEjected([0.7, 0.1, 0.1, 0.1])

  assert.ok(uniform < 0.2, `${uniform} of four`)
  assert.ok(worse > 0.8 && worse < 1.1, `${worse} of four`)
})

test('common-failures-eject-nothing: an endpoint that returns while all endpoints are failing is not ejected again', () => {
  const detector = createDetector(2)
  assert.deepEqual(fail(detector, 'endpoint 0', 5, 0).at(-1), true)
  fail(detector, 'endpoint 1', 20, 500)

  assert.deepEqual(fail(detector, 'endpoint 0', 3, 2_000), [false, false, false])
  assert.ok(detector.isEligible('endpoint 0', 2_000))
})

test('ejection-needs-failures, ejection-period-backs-off: an endpoint that fails right after returning is ejected for twice as long, up to 60 s', () => {
  const detector = createDetector(2)
  fail(detector, 'endpoint 0', 5, 0)
  const lengths: number[] = []
  let nowMs = 0
  for (let ejections = 0; ejections < 8; ejections += 1) {
    const sinceMs = nowMs
    while (!detector.isEligible('endpoint 0', nowMs)) nowMs += 500
    lengths.push(nowMs - sinceMs)
    assert.deepEqual(fail(detector, 'endpoint 0', 1, nowMs), [true])
  }

  assert.deepEqual(lengths, [1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 60_000, 60_000])
})

test('ejection-period-backs-off: the ejection duration resets after a minute without an ejection', () => {
  const detector = createDetector(2)
  fail(detector, 'endpoint 0', 5, 0)
  fail(detector, 'endpoint 0', 1, 1_000)
  detector.record({ id: 'endpoint 0', verdict: 'success', beganMs: 3_000, nowMs: 3_000 }, middle)

  fail(detector, 'endpoint 0', 5, 63_001)

  assert.equal(detector.isEligible('endpoint 0', 64_000), false)
  assert.equal(detector.isEligible('endpoint 0', 64_001), true)
})

test('ejection-needs-failures: the failures that ejected an endpoint do not count again after its return', () => {
  const detector = createDetector(2)
  fail(detector, 'endpoint 0', 5, 0)
  for (let good = 0; good < 4; good += 1)
    detector.record({ id: 'endpoint 0', verdict: 'success', beganMs: 1_000, nowMs: 1_000 }, middle)

  assert.deepEqual(fail(detector, 'endpoint 0', 1, 1_000), [false])
})

test('calls-before-return-are-ignored: a call that started before the endpoint returned does not eject it again', () => {
  const detector = createDetector(2)
  fail(detector, 'endpoint 0', 5, 0)

  const late = { id: 'endpoint 0', verdict: 'failure', beganMs: 900, nowMs: 1_500 } as const

  assert.equal(detector.record(late, middle), false)
  assert.equal(detector.record({ ...late, beganMs: 1_000 }, middle), true)
})

test('panic-makes-all-eligible: ejected endpoints are used again when too few healthy ones remain', () => {
  const detector = createDetector(4)
  fail(detector, 'endpoint 0', 5, 0)
  fail(detector, 'endpoint 1', 5, 0)
  assert.equal(detector.isEligible('endpoint 0', 0), false)

  detector.update(['endpoint 0', 'endpoint 1', 'endpoint 2'])

  assert.equal(detector.isEligible('endpoint 0', 0), true)
})

test('results for a removed endpoint are ignored', () => {
  const detector = createDetector(2)
  detector.update(['endpoint 1'])

  assert.deepEqual(fail(detector, 'endpoint 0', 5, 0), [false, false, false, false, false])
  assert.equal(detector.isEligible('endpoint 0', 0), true)
})
