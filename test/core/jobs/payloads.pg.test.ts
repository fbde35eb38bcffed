/**
 * Jobs, workflows and schedules accept the values of ordinary applications: rows, DTOs, text with a NUL or half
 * an emoji, computed delays and common names.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { job, schedule, unchecked, workflow, type Workflow } from 'holdfast'
import { z } from 'zod'
import { deriveKey } from '../../../src/core/jobs/idempotency-key.ts'
import { engines } from '../../support/databases.ts'
import { byLevel } from '../../support/level.ts'
import { runOnHost } from '../../support/operations.ts'
import { JobRig } from './rig.ts'
import { holdfast } from '../../support/holdfast.ts'

const DAY_MS = 86_400_000
const ODD = 'a\0\uD83D'

const text = fc.string({
  unit: fc.constantFrom('\0', '\uD83D', '\uDE00', '\uFFFD', '\\u0000', '\\', '"', '~date', '1'),
  minLength: 1,
})
const { data } = fc.letrec((tie) => ({
  data: fc.oneof(
    { maxDepth: 2 },
    fc.oneof(text, fc.bigInt(), fc.date({ noInvalidDate: true }), fc.constantFrom(null, NaN)),
    fc.array(fc.option(tie('data'), { nil: undefined })),
    fc.dictionary(text, tie('data'), { noNullPrototype: true }),
  ),
}))
const numRuns = byLevel({ push: 12, full: 100 })
const samples = await fc.sample(fc.tuple(text, data), { seed: 74, numRuns })
const inputs = samples.map(([key, value], index) => ({ id: String(index), key, value }))

type Input = (typeof inputs)[number]

/** It fails once, and then returns its input from its checkpoint. */
const echo = job({
  name: 'send.email',
  input: unchecked<Input>(),
  checkpoint: z.any(),
  result: z.object({ value: z.unknown() }),
  key: ({ key }) => key,
  concurrency: { maxPerKey: 5 },
  retry: ['1ms'],
  async run({ input, checkpoint, saveCheckpoint, progress }) {
    progress({ done: 1, message: input.key })
    if (checkpoint !== undefined) return checkpoint
    await saveCheckpoint(input)
    throw new Error(input.key)
  },
})

const relay = workflow({
  name: 'app/user.created',
  id: (input: Input) => input.id,
  key: ({ key }) => key,
  events: { sent: unchecked() },
  async run(w, input) {
    await w.sleep('past', -5)
    const saved = await w.step(`copy:${input.key}`, () => input)
    const event = await w.wait('User_Event', 'sent', { timeout: '3650d' })
    return [(await w.child('echo', echo, saved)).value, event?.payload]
  },
})

const waitForRun = (rig: JobRig, declared: Workflow, id: string, status = 'completed') =>
  rig.time.advanceUntil(async () => {
    const run = await holdfast.in(rig.db).workflows.get(declared, id)
    return run?.status === status && run
  })

for (const engine of engines) {
  test(`rows, DTOs and odd text arrive, also from a schedule, on ${engine.name}`, async () => {
    class InviteDto {
      email = 'ada@example.com'
    }
    const row = { id: 1n, createdAt: new Date(), note: ODD }
    const received: unknown[] = []
    // Like many handlers in JavaScript, it returns a value although it declares no result.
    const run = ({ input }: { input: unknown }) => received.push(input) as never
    const untyped = job({ name: 'user_audit', run })
    const loose = job({ name: 'SendEmail', input: z.any(), run })
    const typed = job({ name: 'email:send', input: z.string(), run })
    const schedules = [schedule({ name: 'app/report.daily', cron: '@yearly', run: () => {} })]
    await using rig = await JobRig.open(engine, { jobs: [untyped, loose, typed], schedules })

    await rig.until(loose, await rig.enqueue(loose, row))
    await rig.until(loose, await rig.enqueue(loose, new InviteDto()))
    await rig.until(typed, await rig.enqueue(typed, ODD))
    await rig.until(untyped, (await rig.handle(({ jobs }) => jobs.enqueue(untyped))).id)
    await rig.outside().schedule(untyped, ODD, { cron: '* * * * * *', input: row })
    await rig.time.advanceUntil(async () => received.length > 4)

    assert.deepEqual(received.slice(0, 5), [row, { email: 'ada@example.com' }, ODD, undefined, row])
    assert.equal(await rig.outside().unschedule(untyped, ODD), true)
  })

  test(`generated values pass through every stored place, on ${engine.name}`, async () => {
    await using rig = await JobRig.open(engine, { jobs: [echo], workflows: [relay] })
    const host = rig.hosts[0] ?? assert.fail()
    const enqueued = await rig.handle(async ({ jobs, workflows }) => {
      for (const input of inputs) {
        await workflows.start(relay, input)
        await workflows.send(relay, input.id, 'sent', input.value)
      }
      return jobs.enqueueMany(
        echo,
        inputs.map((input) => ({ input })),
      )
    })

    for (const [index, { id, value }] of inputs.entries()) {
      const jobId = enqueued[index]?.id ?? assert.fail()
      assert.deepEqual((await rig.until(echo, jobId)).result, { value })
      assert.deepEqual((await waitForRun(rig, relay, id)).result, [value, value])
      await runOnHost(host, 'jobs.show', { name: echo.name, id: jobId })
      await runOnHost(host, 'workflows.show', { name: relay.name, id })
    }
    assert.equal((await rig.outside().list(echo, { limit: 1_000 })).items.length, 2 * inputs.length)
  })

  test(`a child that fails with odd text in its checkpoint fails no query, on ${engine.name}`, async () => {
    const at = new Date(5)
    const child = job({
      name: 'child',
      input: z.date(),
      checkpoint: z.any(),
      run: ({ saveCheckpoint, fail }) => saveCheckpoint({ ODD }).then(() => fail(ODD)),
    })
    const parent = workflow({ name: 'parent', id: () => 'a', run: (w) => w.child(ODD, child, at) })
    await using rig = await JobRig.open(engine, { jobs: [child], workflows: [parent] })

    await rig.handle(({ workflows }) => workflows.start(parent, ODD))

    const { failure } = await waitForRun(rig, parent, 'a', 'failed')
    assert.match(failure?.message ?? '', /ended as failed/)
    const host = rig.hosts[0] ?? assert.fail()
    await runOnHost(host, 'jobs.list')
    await runOnHost(host, 'workflows.list', { status: 'compensating' })
    const { rows } = await rig.db.query<{ step: string; key: string }>(
      `select parent->>'key' as step, context->>'idempotencyKey' as key from hf.job where name = 'child'`,
    )
    assert.equal(
      rows[0]?.key,
      deriveKey(rows[0]?.step, 0, JSON.stringify(at)),
      'the key of earlier versions',
    )
  })

  test(`distinct keys stay distinct, and any delay is accepted, on ${engine.name}`, async () => {
    const keyed = job<string>({ name: 'keyed', key: (key) => key, run() {} })
    const later = job({ name: 'later', run: ({ retryAfter }) => retryAfter(800 * DAY_MS) })
    await using rig = await JobRig.open(engine, { jobs: [keyed, later] })
    const enqueue = async (keys: readonly string[]): Promise<string[]> => {
      const entries = keys.map((key) => ({ input: key, uniqueKey: key, delay: 400 * DAY_MS }))
      await rig.outside().enqueueMany(keyed, entries)
      const { rows } = await rig.db.query<{ key: string }>('select distinct key from hf.job')
      return rows.map(({ key }) => key)
    }

    const stored = await enqueue(['\0', '\uD83D', '\uD83E', '\uFFFD', '\\u0000'])
    assert.equal(stored.length, 5)
    assert.equal((await enqueue(stored)).length, 8, 'the three hashed forms are keys of their own')

    for (const delay of ['-5ms', '1e-7s', -1, 0, new Date(-1)] as const)
      await rig.until(
        keyed,
        (await rig.handle(({ jobs }) => jobs.enqueue(keyed, 'a', { delay }))).id,
      )
    for (const delay of ['3650d', new Date('9999-12-31')] as const)
      await rig.outside().enqueue(keyed, 'a', { delay })
    await rig.until(later, await rig.enqueue(later, null), 'scheduled')
    const { rows } = await rig.db.query<{ days: number }>(
      `select distinct least(extract(epoch from wake_at - now()) / 86400, 1e6)::int as days
       from hf.job where status = 'scheduled' order by 1`,
    )
    assert.deepEqual(
      rows.map(({ days }) => days),
      [400, 800, 3650, 1e6],
    )
  })
}
