/** Tests that the incident report and the SLO page explain their numbers, and agree. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, subscribe } from 'holdfast'
import { contract, service, system } from 'holdfast/services'
import { z } from 'zod'
import type { Sources } from '../../../packages/dev/src/console/context.ts'
import { Fleet } from '../../../packages/dev/src/console/fleet.ts'
import { writeIncidentReport } from '../../../packages/dev/src/console/incident.ts'
import { buildLiveMap } from '../../../packages/dev/src/console/live-map.ts'
import { listSlos } from '../../../packages/dev/src/console/objectives.ts'
import { addLogs, findEventRootCause } from '../../../packages/dev/src/console/store/logs.ts'
import { Storage } from '../../../packages/dev/src/console/store/storage.ts'
import { addSlices, floorTo } from '../../../packages/dev/src/console/store/tallies.ts'
import { addSpans } from '../../../packages/dev/src/console/store/traces.ts'
import { countEvent } from '../../../src/core/worker/admin/tally.ts'
import { noDatabase } from '../../support/manual-services.ts'
import { ManualWorld } from '../../support/manual-world.ts'

const lab = contract('lab', { done: event({ payload: z.object({}) }) })
const objectives = { lag: { within: '30s', target: 0.999 } } as const
const biolab = system('biolab', {
  services: [
    service(lab, noDatabase, { handlers: {} }),
    service(contract('runs', {}), noDatabase, {
      handlers: {},
      subscriptions: [subscribe(lab.done, () => {}, { objectives })],
    }),
  ],
})
const SUBSCRIPTION = 'runs<lab.done'

/** One of 31 events failed 19 times and is a dead letter. A route failed for two reasons. */
function record(): Sources {
  const world = new ManualWorld()
  const storage = new Storage(':memory:')
  const atMs = world.clock.wallMs() - 120_000
  const series = {
    'lab>runs:done': { count: 49, errors: 19, dead: 1, 'code:HF_HANDLER_FAILED': 19 },
    'public>lab.submit': {
      count: 41,
      errors: 8,
      'code:HF_HANDLER_FAILED': 7,
      'code:HF_DB_UNREACHABLE': 1,
      'first:code:HF_DB_UNREACHABLE': atMs + 9_000,
    },
    [`slo ${SUBSCRIPTION}:lag`]: { count: 30 },
  }
  addSlices(storage, [{ atMs, series }])
  storage.run('insert into overdue values (?, ?, 1)', `${SUBSCRIPTION}:lag`, floorTo(atMs, 60_000))
  for (const [index, id] of ['m1', 'm1', 'm2'].entries()) {
    const ids = { traceId: 't', spanId: `s${index}`, service: 'runs' }
    const attributes = {
      'holdfast.edge': 'lab>runs',
      'messaging.destination.name': 'lab.done',
      'messaging.message.id': id,
      'error.type': 'HF_HANDLER_FAILED',
    }
    addSpans(storage, [
      {
        ...ids,
        name: 'process',
        kind: 'consumer',
        status: 'error',
        startMs: atMs,
        durationMs: 1,
        attributes,
        links: [],
      },
    ])
    const error = { type: 'TypeError', message: `bad ${id}`, stack: '    at /srv/app/runs.ts:3:1' }
    addLogs(storage, [
      {
        ...ids,
        timeMs: atMs + index,
        level: 'error',
        message: 'operation failed',
        operation: SUBSCRIPTION,
        fields: { code: 'HF_HANDLER_FAILED', error },
      },
    ])
  }
  return {
    world,
    storage,
    system: biolab,
    fleet: new Fleet({ world, storage, system: biolab, urls: [], token: '' }),
  }
}

async function report(): Promise<string> {
  const sources = record()
  const untilMs = sources.world.clock.wallMs()
  return writeIncidentReport(sources, { sinceMs: untilMs - 3_600_000, untilMs })
}

test('the report tells attempts from events, and quotes each cause once', async () => {
  const text = await report()

  assert.match(
    text,
    /Delivered events \| Failed attempts .*\n.*\n\| lab>runs:done \| 30 \| 19 \| 1 \|/,
  )
  assert.match(
    text,
    /19 failed delivery attempts on lab>runs:done .* runs logged TypeError: bad m1/,
  )
  assert.match(
    text,
    /^> error runs: operation failed: TypeError: bad m1 \(app\/runs\.ts:3\) \(2 times\)$/m,
  )
})

test('a new error code on an edge that already fails has its own entry and time', async () => {
  const text = await report()

  assert.match(text, /7 failures on public>lab\.submit .*\(HF_HANDLER_FAILED\)/)
  assert.match(
    text,
    /22:11:29 \| errors \| 1 failure on public>lab\.submit .*\(HF_DB_UNREACHABLE\)/,
  )
})

test('an undelivered event is bad in the budget, the chart, the burn rates and the report', async () => {
  const { total, bad, overdue, history, alerts } = listSlos(record())[0] ?? assert.fail()
  const sum = (key: 'total' | 'bad') => history.reduce((all, each) => all + each[key], 0)

  assert.deepEqual([total, bad, overdue, sum('total'), sum('bad')], [31, 1, 1, 31, 1])
  assert.deepEqual(
    alerts.map(({ burnRate }) => burnRate?.toFixed(1)),
    ['32.3', '32.3', '32.3'],
  )
  assert.match(await report(), /\| 31 \| 1 \(1 still undelivered\) \| 32\.3 \|/)
})

test('a dead letter does not get the cause of another event in its trace', () => {
  const letter = { traceId: 't', subscription: SUBSCRIPTION, id: 'm1' }

  assert.equal(findEventRootCause(record().storage, letter), 'TypeError: bad m1 (app/runs.ts:3)')
})

test('the map shows an event that an override holds as held, and not as an error', async () => {
  const sources = record()
  const atMs = sources.world.clock.wallMs()
  const tally = {}
  const subject = { service: 'lab', edge: 'lab>runs', event: 'lab.done', id: 'm3', key: '' }
  const failure = {
    attempts: 0,
    retryInMs: 1_000,
    error: 'paused',
    code: 'HF_OVERRIDE_ACTIVE',
  } as const
  countEvent({ type: 'event.delivery_failed', ...subject, ...failure }, atMs, [], () => tally)
  addSlices(sources.storage, [{ atMs, series: { 'lab>runs:done': tally } }])

  const context = { ...sources, actor: '', isReadOnly: true, publicOrigin: null, faults: undefined }
  const { edges } = await buildLiveMap(context, 10_000)

  const edge = edges.find(({ id }) => id === 'lab>runs:done')
  assert.deepEqual([edge?.health, edge?.observed?.errors], ['degraded', 0])
  assert.match(edge?.healthSummary ?? '', /^held/)
})
