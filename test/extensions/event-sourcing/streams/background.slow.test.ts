/** Tests that subscriptions, workflow steps and schedules append exactly once, in the simulator. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, workflow, schedule, subscribe } from 'holdfast'
import { command, contract, service, system } from 'holdfast/services'
import { stream, type StreamWriter } from 'holdfast/event-sourcing'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { assertProtected } from '../../../support/seeds.ts'
import { readerDatabase as database } from './accounts.ts'

const Job = z.object({ id: z.string() })

const jobs = contract('jobs', {
  start: command({ input: Job, idempotencyKey: ({ id }) => id }),
  started: event({ payload: Job }),
  noted: event({ payload: Job.extend({ by: z.string() }), orderingKey: ({ by }) => by }),
})

const notes = stream('notes', { events: [jobs.noted], initial: () => 0, evolve: (n) => n + 1 })

async function note(streams: StreamWriter, by: string, id: string): Promise<void> {
  const { version: expectedVersion } = await streams.load(notes, by)
  await streams.append(notes, by, { type: 'noted', data: { id, by } }, { expectedVersion })
}

const job = workflow(jobs, database, {
  name: 'job',
  input: Job,
  id: ({ id }) => id,
  run: (w, { id }) => w.transaction('note', ({ streams }) => note(streams, 'workflow', id)),
})

const jobsService = service(jobs, database, {
  streams: [notes],
  workflows: [job],
  subscriptions: [
    subscribe(jobs.started, ({ streams, event: { id } }) => note(streams, 'subscription', id)),
  ],
  schedules: [
    schedule({
      name: 'note',
      cron: '* * * * *',
      run: ({ streams, scheduledAt }) => note(streams, 'schedule', scheduledAt.toISOString()),
    }),
  ],
  handlers: {
    start: async ({ workflows, emit, input }) => {
      await workflows.start(job, input)
      emit.started(input)
    },
  },
})

test('background work appends once for each event, workflow and slot', async () => {
  const result = await simulate(system('jobs', { services: [jobsService] }), {
    seeds: 3,
    instances: { jobs: 2 },
    workload: (w) =>
      w.concurrently(4, (n) =>
        w.retryUntilResolved(() => w.client(jobs).start.outcome({ id: `j${n}` })),
      ),
    eventually: {
      'the schedule has run': async ({ sql }) =>
        (await sql('jobs')`select from hf.stream where stream_id = 'schedule'`).length > 0,
    },
    finally: {
      'nothing is missing or repeated': async ({ sql }) => {
        const rows = await sql('jobs')`
          select stream_id as by, count(*)::int as events, count(distinct payload)::int as different
          from hf.stream_event group by 1 order by 1`
        assert.deepEqual(
          rows.map((row) => row['by']),
          ['schedule', 'subscription', 'workflow'],
        )
        for (const { by, events, different } of rows)
          assert.deepEqual([events, different], by === 'schedule' ? [events, events] : [4, 4])
      },
    },
  })

  assertProtected(result, ['crash'])
})
