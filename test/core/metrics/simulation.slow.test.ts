import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { createRecorder } from '../../../src/services/metrics/recorder.ts'
import type { Labels, MetricKey } from '../../../src/core/metrics/definitions.ts'
import { MemorySink } from '../../../src/core/metrics/memory-sink.ts'
import { byLevel } from '../../support/level.ts'
import { assertProtected } from '../../support/seeds.ts'
import { notebook, notes } from './notes.ts'

function total(sink: MemorySink, metric: MetricKey, wanted: Labels = {}): number {
  return sink.series
    .filter((each) => each.metric === metric)
    .filter(({ labels }) =>
      Object.entries(wanted).every(([key, value]) => Reflect.get(labels, key) === value),
    )
    .reduce((sum, each) => sum + each.sum, 0)
}

test('counters equal the committed rows, although requests and events are repeated', async () => {
  const sink = new MemorySink()
  const seeds = byLevel({ push: 3, full: 8 })

  const result = await simulate(notebook, {
    seeds,
    faults: [
      'request-loss',
      'response-loss',
      'duplicate',
      'delay',
      'connection-reset',
      'sql-error',
    ],
    stubs: { spelling: () => ({ fetch: async () => Response.json({}) }) },
    onTelemetry: createRecorder(notebook, notebook.services, sink),
    workload: async (world) =>
      world.concurrently(20, async (n) =>
        world.retryUntilResolved(async () =>
          world.client(notes).save.outcome({ id: `n${n % 10}` }),
        ),
      ),
    finally: {
      'ten notes are archived': async ({ sql }) =>
        (await sql('archive')`select id from notes`).length === 10,
    },
  })

  assertProtected(result, ['response-loss'])
  assert.equal(total(sink, 'emitted'), seeds * 10)
  assert.equal(total(sink, 'consumed', { outcome: 'ok' }), seeds * 10)
  assert.ok(total(sink, 'consumed', { outcome: 'duplicate' }) > 0)
  assert.ok(total(sink, 'requests', { outcome: 'ok' }) > seeds * 20)
})

test('a breaker reports each change of its state, and the calls that it rejects', async () => {
  const sink = new MemorySink()
  const record = createRecorder(notebook, notebook.services, sink)
  const changes: string[] = []
  let status = 500
  let received = 0

  await simulate(notebook, {
    seeds: 1,
    faults: [],
    stubs: {
      spelling: () => ({
        fetch: async () => {
          received += 1
          return Response.json({}, { status })
        },
      }),
    },
    onTelemetry: (event) => {
      record(event)
      if (event.type === 'breaker') changes.push(`${event.edge} ${event.from} ${event.to}`)
    },
    workload: async (world) => {
      for (let n = 0; n < 40; n += 1) {
        if (n === 25) await world.sleep('5s').then(() => (status = 200))
        await world.request('notes', { method: 'POST', path: '/notes/check', body: { id: 'a' } })
      }
    },
  })

  assert.deepEqual(changes, [
    'notes>spelling.check closed open',
    'notes>spelling.check open half-open',
    'notes>spelling.check half-open closed',
  ])
  assert.equal(total(sink, 'calls'), 40)
  assert.equal(total(sink, 'rejections', { reason: 'breaker' }), 40 - received)
  assert.equal(total(sink, 'objectiveEvents', { outcome: 'bad' }), 25)
})
