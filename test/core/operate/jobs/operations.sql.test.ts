import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HoldfastError, job } from 'holdfast'
import { contract, edge, query, service, sql, system } from 'holdfast/services'
import { buildMap, diffMaps } from '../../../../packages/dev/src/map/index.ts'
import { z } from 'zod'
import { backgroundJson } from '../../../../packages/dev/src/map/render/background-json.ts'
import { readAudit } from '../../../../src/core/db/audit.ts'
import { isStuckSql, measureQueues } from '../../../../src/core/queue/measure.ts'
import { breakerThresholds } from '../../../../src/core/queue/limits.ts'
import { findJobs } from '../../../../src/core/operate/jobs/show-jobs.ts'
import type { Bind } from '../../../../src/core/operate/search/selection.ts'
import { JOBS } from '../../../../src/core/operate/search/job-snapshots.ts'
import type { Job } from '../../../../src/core/model/jobs/job.ts'
import { createRecorder } from '../../../../src/services/metrics/recorder.ts'
import { readGauges } from '../../../../src/services/metrics/gauges.ts'
import { engines } from '../../../support/databases.ts'
import { runOnHost } from '../../../support/operations.ts'
import { database, defaults, JobRig, media } from '../../jobs/rig.ts'
import { holdfast } from '../../../support/holdfast.ts'
import { EXTENSIONS } from '../../../../src/serve/extensions.ts'

const encode = job(media, database, { ...defaults, run: ({ fail }) => fail('no codec') })
const studio = system('studio', {
  services: [service(media, database, { handlers: {}, jobs: [encode] })],
})

/** Stores jobs that no instance declares. Each value is SQL. */
async function insert(rig: JobRig, count: number, values: Record<string, string>): Promise<void> {
  const row = { name: `'old'`, tenant: `'a'`, status: `'ready'`, wake_at: 'now()', ...values }
  await rig.db.query(`insert into hf.job (id, account, ${Object.keys(row).join()})
    select gen_random_uuid(), ${row.tenant}, ${Object.values(row).join()} from generate_series(1, ${count})`)
}

const daysAgo = (days: number) => `now() - interval '${days * 24} hours'`

const hostOf = (rig: JobRig) => rig.hosts[0] ?? assert.fail()

/** Lists the jobs that the metric `holdfast.jobs.stuck` counts. */
function listStuck(rig: JobRig, declared: Job) {
  const thresholds = breakerThresholds([declared])
  const conditionSql = (bind: Bind) => isStuckSql('job', bind(thresholds))
  const selection = { kind: JOBS, bucketSql: 'true', thresholds, conditionSql }
  return findJobs(rig.db, selection, { limit: 10 }).then(({ items }) => items)
}

const AGE_SETBACKS = `update hf.job set retrying_since = retrying_since - interval '1 hour', setback_at = setback_at - interval '1 hour'`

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
    const filter = { name: 'old', all: true, tenant: 'a', error: 'timed', actor: 'ann' }

    const { count } = await runOnHost(hostOf(rig), 'jobs.retry', filter)

    assert.equal(count, 1_100)
    assert.partialDeepStrictEqual(await readAudit([rig.db], 0), [
      { count, action: 'retry tenant="a" error="[redacted]"' },
    ])
  })

  test(`the age covers every lane, overdue timers and undeclared names, on ${engine.name}`, async () => {
    await using rig = await JobRig.open(engine, { jobs: [encode] })
    await insert(rig, 1_100, {})
    await insert(rig, 1, { tenant: `'z'`, wake_at: daysAgo(1) })
    await insert(rig, 1, { name: `'overdue'`, status: `'scheduled'`, wake_at: daysAgo(2) })
    await insert(rig, 1, { name: `'planned'`, status: `'scheduled'`, wake_at: daysAgo(-2) })

    const jobs = await measureQueues(rig.db, 'job', [encode], 60_000)

    assert.deepEqual(
      jobs.map((each) => [each.name, each.ready, Math.round(each.ageMs / 86_400_000)]),
      [
        ['encode', 0, 0],
        ['old', 1_000, 1],
        ['overdue', 0, 2],
        ['planned', 0, 0],
      ],
    )
  })

  test(`jobs that keep failing, postponing or committing are stuck, but not after one retry, on ${engine.name}`, async () => {
    const end = Promise.withResolvers<void>()
    let isAway = true
    const send = job(media, database, {
      ...defaults,
      retry: ['6h', '6h'],
      run({ input, attempt, retryAfter, complete }) {
        if (input === 'postpones') return retryAfter('6h')
        if (input === 'recovers' && attempt > 1) return end.promise
        if (input !== 'commits') throw new Error('no route')
        return complete(() => {
          if (isAway) throw new HoldfastError('HF_DB_UNREACHABLE', { detail: 'no route' })
        })
      },
    })
    await using rig = await JobRig.open(engine, { jobs: [send] })
    for (const each of ['fails', 'postpones', 'commits', 'recovers', 'waits'])
      await rig.enqueue(send, each, each)
    await rig.time.advanceUntil(
      async () =>
        (await rig.db.query('select from hf.job where retrying_since is not null')).rowCount === 5,
    )
    assert.deepEqual(await listStuck(rig, send), [])

    await rig.db.query(AGE_SETBACKS)
    await rig.db.query(
      `update hf.job set wake_at = now() where status = 'scheduled' and account <> 'waits'`,
    )
    await rig.time.advanceUntil(
      async () => rig.count('started') === 8 && (await listStuck(rig, send)).length >= 3,
    )

    const stuck = await listStuck(rig, send)
    const [counts] = await measureQueues(rig.db, 'job', [send], 60_000)
    isAway = false
    end.resolve()
    assert.deepEqual(stuck.map(({ account, status }) => `${account} ${status}`).toSorted(), [
      'commits running',
      'fails retrying',
      'postpones scheduled',
    ])
    assert.equal(counts?.stuck, 3)
    assert.match(counts.lastError ?? '', /no route/)
  })

  test(`an open breaker is shown, and a retry for its user allows one attempt, on ${engine.name}`, async () => {
    let isDown = true
    const send = job(media, database, {
      ...defaults,
      breaker: { failures: 1, cooldown: '1h' },
      run: () => assert.ok(!isDown),
    })
    await using rig = await JobRig.open(engine, { jobs: [send] })
    const enqueue = (id: string) =>
      holdfast.in(rig.db, { principal: { id } }).jobs.enqueue(send, '')
    const retry = () =>
      runOnHost(hostOf(rig), 'jobs.retry', { name: 'encode', all: true, tenant: 'ann' })
    await Promise.all(['ann', 'bob'].map(enqueue))
    await rig.time.advanceUntil(() => rig.count('retrying') === 2)
    await rig.db.query(AGE_SETBACKS)
    await rig.time.advanceUntil(async () => (await listStuck(rig, send)).length === 2)
    await enqueue('ann')

    assert.partialDeepStrictEqual(await listStuck(rig, send), [
      { account: 'ann', status: 'retrying', isBreakerOpen: true },
    ])
    assert.partialDeepStrictEqual(await measureQueues(rig.db, 'job', [send], 60_000), [
      { stuck: 2 },
    ])
    assert.partialDeepStrictEqual(
      await measureQueues(rig.db, 'job', [encode], 60_000),
      [{ stuck: 0 }],
      'a retry that only waits for a slot',
    )

    assert.equal((await retry()).count, 1)
    await rig.time.advanceUntil(
      async () =>
        (await rig.db.query('select from hf.job_breaker where failures = 2')).rowCount === 1,
    )
    isDown = false
    await retry()
    await rig.time.advanceUntil(() => rig.count('completed') === 2)
    assert.equal(rig.count('retrying'), 3)
    assert.deepEqual(
      (await listStuck(rig, send)).map(({ account }) => account),
      ['bob'],
    )
  })

  test(`a blocked job is counted and can be canceled, on ${engine.name}`, async () => {
    await using rig = await JobRig.open(engine, { jobs: [encode] })
    await insert(rig, 1, { status: `'blocked'` })

    assert.partialDeepStrictEqual(await measureQueues(rig.db, 'job', [], 60_000), [{ blocked: 1 }])
    const filter = { name: 'old', all: true, status: 'blocked' }
    assert.equal((await runOnHost(hostOf(rig), 'jobs.cancel', filter)).count, 1)
  })

  test(`a failed job appears in the metrics, on ${engine.name}`, async () => {
    await using rig = await JobRig.open(engine, { jobs: [encode] })
    await rig.enqueue(encode, 'a')
    await rig.time.advanceUntil(() => rig.count('failed') === 1)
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
    await rig.time.advanceUntil(async () => {
      const gauges = readGauges(
        studio,
        await Promise.all(rig.hosts.map((host) => host.inspect())),
        EXTENSIONS,
      )
      return gauges.some(
        ({ metric, labels, value }) =>
          metric === 'jobs' && labels.state === 'failed' && value === 1,
      )
    })
  })
}

test('the map shows jobs and the edges that they may use', () => {
  const files = contract('files', { get: query({ input: z.object({}), output: z.object({}) }) })
  const uses = [edge(files, { preset: 'background', only: 'all' })]
  const services = [
    service(media, database, { handlers: {}, jobs: [encode], uses }),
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
})

test('the map and its diff show listed delays, a breaker and onFailed', () => {
  const changed = job(media, database, {
    ...defaults,
    retry: ['5s', '2h'],
    breaker: { failures: 5, cooldown: '1h' },
    run() {},
    onFailed() {},
  })
  const map = buildMap(
    system('studio', { services: [service(media, database, { handlers: {}, jobs: [changed] })] }),
  )

  const [difference] = diffMaps(buildMap(studio), map)

  assert.match(String(difference?.before), /34 attempts/)
  assert.match(
    String(difference?.after),
    /3 attempts.*retries after 5 s, 2 h; breaker opens for 1 h after 5 failures; has onFailed/,
  )
  assert.partialDeepStrictEqual(backgroundJson(map.graph)['jobs'], [
    { retry: { delaysMs: [5_000, 7_200_000] }, breaker: { failures: 5 }, hasOnFailed: true },
  ])
})
