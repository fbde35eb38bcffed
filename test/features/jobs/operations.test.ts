import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, edge, job, query, saga, service, sql, system } from 'holdfast'
import { FEATURES } from 'holdfast/internal'
import { buildMap } from 'holdfast-dev/map'
import { z } from 'zod'
import { renderSagaText } from '../../../packages/dev/src/map/render/background-text.ts'
import { readAudit } from '../../../packages/holdfast/src/db/index.ts'
import { changeJobs } from '../../../packages/holdfast/src/features/jobs/admin.ts'
import { measureJobs } from '../../../packages/holdfast/src/features/jobs/measure.ts'
import { createRecorder, readGauges } from '../../../packages/holdfast/src/host/metrics/index.ts'
import { engines } from '../../support/databases.ts'
import { defaults as common } from '../sagas/rig.ts'
import { database, defaults, eventually, JobRig, media } from './rig.ts'

const encode = job(media, database, { ...defaults, run: ({ fail }) => fail('no codec') })
const studio = system('studio', {
  services: [service(media, database, { handlers: {}, jobs: [encode] })],
})

/** Stores jobs that no instance declares. Each value is SQL. */
async function insert(rig: JobRig, count: number, values: Record<string, string>): Promise<void> {
  const row = { name: `'old'`, tenant: `'a'`, status: `'ready'`, wake_at: 'now()', ...values }
  await rig.db.query(`insert into hf.job (id, ${Object.keys(row).join()})
    select gen_random_uuid(), ${Object.values(row).join()} from generate_series(1, ${count})`)
}

const daysAgo = (days: number) => `now() - interval '${days * 24} hours'`

for (const engine of engines) {
  test(`a retry by filter spans batches, and leaves out what is unsafe, on ${engine.name}`, async () => {
    await using rig = await JobRig.open(engine, { jobs: [encode] })
    const failed = { status: `'failed'`, error: `'timed out'`, expires_at: daysAgo(-1) }
    await insert(rig, 1_100, failed)
    for (const other of [
      { tenant: `'b'` },
      { error: `'refused'` },
      { parent: `'{}'` },
      { status: `'canceled'` },
      { status: `'scheduled'`, expires_at: 'null' },
      { bucket: '1' },
    ])
      await insert(rig, 1, { ...failed, ...other })
    const filter = { name: 'old', id: undefined, status: undefined, tenant: 'a', error: 'timed' }

    const count = await changeJobs(rig.db, 'retry', filter, {
      actor: 'ann',
      entryId: crypto.randomUUID(),
    })

    assert.equal(count, 1_100)
    assert.partialDeepStrictEqual(await readAudit([rig.db], 0), [
      { count, action: 'retry tenant="a" error="timed"' },
    ])
  })

  test(`the age covers every lane, overdue timers and undeclared names, on ${engine.name}`, async () => {
    await using rig = await JobRig.open(engine, { jobs: [encode] })
    await insert(rig, 1_100, {})
    await insert(rig, 1, { tenant: `'z'`, wake_at: daysAgo(1) })
    await insert(rig, 1, { name: `'overdue'`, status: `'scheduled'`, wake_at: daysAgo(2) })
    await insert(rig, 1, { name: `'planned'`, status: `'scheduled'`, wake_at: daysAgo(-2) })

    const { jobs = [] } = await measureJobs(rig.db, { jobs: [encode] }, 60_000)

    assert.deepEqual(
      jobs.map((each) => [
        each.job,
        each.isDeclared,
        each.ready,
        Math.round(each.ageMs / 86_400_000),
      ]),
      [
        ['encode', true, 0, 0],
        ['old', false, 1_000, 1],
        ['overdue', false, 0, 2],
        ['planned', false, 0, 0],
      ],
    )
  })

  test(`a failed job appears in the metrics, on ${engine.name}`, async () => {
    await using rig = await JobRig.open(engine, { jobs: [encode] })
    await rig.enqueue(encode, 'a')
    await eventually(() => rig.count('failed') === 1)
    const recorded: string[] = []
    const record = createRecorder(studio, studio.services, {
      create:
        (metric, { change }) =>
        () =>
          void recorded.push(change ?? metric),
    })

    for (const event of rig.telemetry) if (event.type === 'job') record(event)

    assert.deepEqual(recorded.toSorted(), [
      'enqueued',
      'failed',
      'jobDuration',
      'jobWait',
      'started',
    ])
    await eventually(async () => {
      const gauges = readGauges(
        studio,
        await Promise.all(rig.hosts.map((host) => host.inspect())),
        FEATURES,
      )
      return gauges.some(
        ({ metric, labels, value }) =>
          metric === 'jobs' && labels.state === 'failed' && value === 1,
      )
    })
  })
}

test('the map shows jobs, the edges that they may use, and the steps that start them', () => {
  const files = contract('files', { get: query({ input: z.object({}), output: z.object({}) }) })
  const flow = saga(media, database, {
    ...common,
    repeatWhile: () => true,
    steps: (steps) =>
      steps
        .run('send', () => {}, { compensate() {} })
        .child('convert', encode, { input: () => '' }),
  })
  const uses = [edge(files, { preset: 'background', only: 'all' })]
  const services = [
    service(media, database, { handlers: {}, jobs: [encode], sagas: [flow], uses }),
    service(files, sql({ migrations: new URL('./files/', import.meta.url) }), {
      handlers: { get: () => ({}) },
    }),
  ]

  const { graph, findings } = buildMap(system('studio', { services }))

  assert.deepEqual(
    graph.jobs.map(({ id, calls }) => [id, calls]),
    [['media#encode', ['media>files.get']]],
  )
  assert.ok(findings.every(({ code }) => code !== 'unreachable-edge'))
  assert.match(
    graph.sagas.flatMap((each) => renderSagaText(each)).join('\n'),
    /repeats.*function, as a job.*compensate: function.*child job encode$/s,
  )
})
