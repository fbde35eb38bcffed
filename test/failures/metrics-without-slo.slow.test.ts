/**
 * V3: charts do not say whether anything is wrong.
 *
 * A simulated service has a harmless half hour and then an outage. The same responses are judged by
 * the usual alert, "more than 10% errors in five minutes", and by the service's objective.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { judgeEvent, type TelemetryEvent } from 'holdfast/internal'
import { evaluateObjective } from '../../packages/dev/src/slo/index.ts'
import { notebook, notesService } from '../core/metrics/notes.ts'

const MINUTE_MS = 60_000

/** What happens in one minute. The dependency fails the first `failures` requests. */
interface Minute {
  readonly requests: number
  readonly failures?: number
  readonly malformed?: number
}

/** Returns the telemetry of each minute. Idle time within a minute is not simulated. */
async function run(minutes: readonly Minute[]): Promise<readonly (readonly TelemetryEvent[])[]> {
  const events: TelemetryEvent[][] = []
  let status = 200
  const { violations } = await simulate(notebook, {
    seeds: 1,
    faults: [],
    allow: { errors: [{ operation: 'notes.check', error: /500/ }] },
    stubs: { spelling: () => ({ fetch: async () => Response.json({}, { status }) }) },
    onTelemetry: (event) => events.at(-1)?.push(event),
    workload: async (world) => {
      for (const { requests, failures = 0, malformed = 0 } of minutes) {
        events.push([])
        for (let n = 0; n < requests + malformed; n += 1) {
          status = n < failures ? 500 : 200
          const body = { id: n < requests ? 'a' : 7 }
          await world.request('notes', { method: 'POST', path: '/notes/check', body })
        }
      }
    },
  })
  assert.deepEqual(violations, [])
  return events
}

const repeat = (count: number, minute: Minute): Minute[] =>
  Array.from({ length: count }, () => minute)

/** Minute 2 has one error at low traffic, and minute 10 a broken client. From 30 to 44, 8% fail. */
const MINUTES: readonly Minute[] = [
  ...repeat(2, { requests: 1 }),
  { requests: 1, failures: 1 },
  ...repeat(7, { requests: 1 }),
  { requests: 1, malformed: 10 },
  ...repeat(19, { requests: 12 }),
  ...repeat(15, { requests: 12, failures: 1 }),
  ...repeat(31, { requests: 3 }).with(0, { requests: 12 }),
]

let telemetry: ReturnType<typeof run> | undefined

test('a threshold on the error rate pages twice for nothing and misses the outage', async () => {
  const minutes = await (telemetry ??= run(MINUTES))

  const paging = [...minutes.keys()].filter((minute) => {
    const responses = minutes
      .slice(Math.max(0, minute - 4), minute + 1)
      .flat()
      .filter((event) => event.type === 'request.completed')
    return responses.filter(({ status }) => status >= 400).length > 0.1 * responses.length
  })

  assert.deepEqual(paging, [2, 3, 4, 5, 6, 10, 11, 12, 13, 14])
})

test('the objective pages only for the outage, and clears after it', async () => {
  const minutes = await (telemetry ??= run(MINUTES))
  const objective = notesService.objectives.find(({ name }) => name === 'notes.check:availability')
  assert.ok(objective)
  const samples = minutes.map((events, minute) => {
    const count = (verdict: string): number =>
      events.filter((event) => judgeEvent(objective, event) === verdict).length
    return { atMs: minute * MINUTE_MS, good: count('good'), bad: count('bad') }
  })

  const statuses = samples.map(({ atMs }) => evaluateObjective(objective, samples, atMs))

  const firstAndLast = (alert: string): readonly number[] => {
    const isFiring = statuses.map(({ firing }) => firing.some((each) => each.alert === alert))
    return [isFiring.indexOf(true), isFiring.lastIndexOf(true)]
  }
  assert.deepEqual(firstAndLast('HoldfastFastBurn'), [33, 48])
  assert.deepEqual(firstAndLast('HoldfastMediumBurn'), [33, 73])
  assert.ok(statuses.at(-1)?.firing.every(({ severity }) => severity === 'ticket'))
})
