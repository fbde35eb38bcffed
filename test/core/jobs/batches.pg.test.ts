/**
 * Jobs that run in batches.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type Job, job, type JobOptions, type SqlExecutor } from 'holdfast'
import { z } from 'zod'
import { engines } from '../../support/databases.ts'
import { database, defaults, entries, Gate, JobRig, media } from './rig.ts'

type Text = typeof defaults.input
type Options = Partial<JobOptions<typeof media, SqlExecutor, Text, Text, never>>

/** The tests return results only where they declare a schema for them. */
const declare = (options: Omit<Options, 'batch'> & { batch: LooseBatch }): Job<string, string> =>
  job(media, database, { ...defaults, ...options } as never) as Job<string, string>

type LooseBatch = NonNullable<
  JobOptions<typeof media, SqlExecutor, Text, z.ZodVoid, never>['batch']
>

const inputsOf = (items: readonly { readonly input: string }[]): string[] =>
  items.map(({ input }) => input)

const logAll = (tx: SqlExecutor, items: readonly { readonly input: string }[]) =>
  tx.query('insert into log (line) select unnest($1::text[])', [inputsOf(items)])

async function finish(rig: JobRig): Promise<Record<string, string>> {
  const text = `select input #>> '{}' as input, status || ' ' || failures as state, expires_at from hf.job`
  const rows = await rig.time.advanceUntil(async () => {
    const found = await rig.db.query<{ input: string; state: string; expires_at: unknown }>(text)
    return found.rows.every((each) => each.expires_at !== null) && found.rows
  })
  const unusual = rows.filter(({ state }) => state !== 'completed 0')
  return Object.fromEntries(unusual.map(({ input, state }) => [input, state]))
}

const enqueue = (rig: JobRig, declared: Job<string>, count: number, tenant?: string) =>
  rig.handle(({ jobs }) => jobs.enqueueMany(declared, entries(count)), tenant)

for (const engine of engines) {
  suite(`batches on ${engine.name}`, () => {
    test('full batches of one tenant commit once, and each job has its result', async () => {
      const calls: string[] = []
      const encode = declare({
        result: z.string(),
        batch: {
          maxSize: 30,
          run({ items, tenant, complete }) {
            calls.push(`${tenant} ${items.length}`)
            return complete(async ({ tx }) => {
              await logAll(tx, items)
              return items.map(({ input }) => `${input}!`)
            })
          },
        },
      })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      await rig.stop()
      const [, second] = await rig.outside('acme').enqueueMany(encode, entries(60))
      await rig.outside('bolt').enqueueMany(encode, entries(30))
      await rig.addInstance({ jobs: [encode] })

      assert.deepEqual(await finish(rig), {})
      assert.deepEqual(calls.toSorted(), ['acme 30', 'acme 30', 'bolt 30'])
      assert.equal((await rig.lines()).length, 90)
      assert.equal((await rig.outside('acme').get(encode, second?.id ?? ''))?.result, '1!')
      assert.deepEqual([rig.count('started'), rig.count('completed')], [90, 90])
    })

    test('one bad job is found with few calls, and uses up only its own attempts', async () => {
      const keys = new Map<string, Set<string>>()
      let calls = 0
      const encode = declare({
        retry: ['0s'],
        batch: {
          run({ items, complete }) {
            calls += 1
            for (const { input, idempotencyKey } of items)
              keys.getOrInsert(input, new Set()).add(idempotencyKey)
            return complete(async ({ tx }) => {
              await logAll(tx, items)
              if (inputsOf(items).includes('21')) throw new Error('bad')
            })
          },
        },
      })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      await enqueue(rig, encode, 32)

      assert.deepEqual(await finish(rig), { 21: 'failed 2' })
      assert.equal(calls, 1 + 2 * 5 + 1)
      assert.equal(new Set(await rig.lines()).size, 31)
      assert.equal((await rig.lines()).length, 31)
      assert.ok(keys.values().every(({ size }) => size === 1))
    })

    test('the jobs behind a failed one have no unknown outcome if their batch was one transaction', async () => {
      const encode = declare({
        key: () => 'all',
        ordered: true,
        batch: { run: ({ complete, fail }) => complete(() => fail('bad row')) },
      })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      const [, second] = await enqueue(rig, encode, 3)
      await rig.time.advanceUntil(() => rig.count('failed') === 1)

      assert.equal(await rig.outside().cancel(encode, second?.id ?? ''), 'canceled')
    })

    test('a rejection in the result of `Promise.allSettled` fails its job', async () => {
      const encode = declare({
        retry: ['0s'],
        batch: {
          run: ({ items }) =>
            Promise.allSettled(items.map(async ({ input }) => assert.notEqual(input, '1'))),
        },
      })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      await enqueue(rig, encode, 3)

      assert.deepEqual(await finish(rig), { 1: 'failed 2' })
    })

    for (const hasTransaction of [false, true])
      test(`an error in the array concerns only its job, ${hasTransaction ? 'with' : 'without'} \`complete\``, async () => {
        let starts = 0
        const encode = declare({
          batch: {
            run({ items, fail, complete }) {
              starts += items.length
              const decide = () =>
                items.map(({ input, attempt }) => {
                  if (input === '1') return fail('refused')
                  return input === '2' && attempt === 1 ? new Error('busy') : undefined
                })
              return hasTransaction
                ? complete(({ tx }) => logAll(tx, items).then(decide))
                : decide()
            },
          },
        })
        await using rig = await JobRig.open(engine, { jobs: [encode] })
        await enqueue(rig, encode, 4)

        assert.deepEqual(await finish(rig), { 1: 'failed 1', 2: 'completed 1' })
        assert.deepEqual((await rig.lines()).toSorted(), hasTransaction ? ['0', '2', '3'] : [])
        assert.equal(starts, hasTransaction ? 7 : 5)
      })

    test('a batch waits until it is full, or its oldest job has waited for `maxWait`', async () => {
      const sizes: number[] = []
      const encode = declare({
        batch: { maxSize: 5, maxWait: '10s', run: ({ items }) => sizes.push(items.length) },
      })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      await enqueue(rig, encode, 2)
      await rig.time.advance(3_000, 2)
      await enqueue(rig, encode, 1)
      await rig.time.advance(3_000)
      assert.deepEqual(sizes, [])

      await rig.time.advance(1_100)
      assert.deepEqual(sizes, [3])

      await enqueue(rig, encode, 4)
      await enqueue(rig, encode, 1)
      await rig.time.advance(50)
      assert.deepEqual(sizes, [3, 5])
    })

    for (const hasTransaction of [false, true])
      test(`a canceled job commits nothing and stops no other, ${hasTransaction ? 'with' : 'without'} \`complete\``, async () => {
        using gate = new Gate()
        const encode = declare({
          batch: {
            async run({ items, complete, signal }) {
              await gate.pass()
              assert.ok(!signal.aborted)
              return hasTransaction ? complete(({ tx }) => logAll(tx, items)) : undefined
            },
          },
        })
        await using rig = await JobRig.open(engine, { jobs: [encode] })
        const [first] = await enqueue(rig, encode, 3)
        await rig.time.advanceThrough(gate.reached)
        await rig.outside().cancel(encode, first?.id ?? '')
        await rig.time.advance(1_000, 3)
        gate.open()

        assert.deepEqual(await finish(rig), { 0: 'canceled 0' })
        assert.deepEqual((await rig.lines()).toSorted(), hasTransaction ? ['1', '2'] : [])
        assert.equal(rig.count('started'), hasTransaction ? 5 : 3)
      })

    for (const cause of ['timeout', 'shutdown'])
      test(`a batch that ignores its signal after a ${cause} does not overlap its retries`, async () => {
        using gate = new Gate()
        const encode = declare({
          timeout: cause === 'timeout' ? '1s' : '1h',
          batch: { run: ({ signal }) => gate.pass().then(() => signal.throwIfAborted()) },
        })
        await using rig = await JobRig.open(engine, { jobs: [encode] })
        await enqueue(rig, encode, 2)
        await rig.time.advanceThrough(gate.reached)
        if (cause === 'shutdown') await rig.stop()
        await rig.addInstance({ jobs: [encode] })
        await rig.time.advance(2_500, 16)
        assert.equal(rig.count('started'), 2)

        gate.open()
        assert.deepEqual(await finish(rig), {})
        assert.equal(rig.count('started'), 4)
      })

    test('jobs share a batch again after one crash, and run alone after two', async () => {
      const sizes: number[] = []
      const encode = declare({ batch: { run: ({ items }) => sizes.push(items.length) } })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      await rig.stop()
      await rig.outside().enqueueMany(encode, entries(5))
      await rig.db.query(
        `update hf.job set status = 'running', crashes = (input::text < '"2"')::int`,
      )
      await rig.loseLeases()
      await rig.addInstance({ jobs: [encode] })

      assert.deepEqual(await finish(rig), {})
      assert.deepEqual(
        sizes.toSorted((one, other) => one - other),
        [1, 1, 3],
      )
    })

    test('large and unreadable inputs do not divide a batch', async () => {
      const sizes: number[] = []
      const encode = declare({ batch: { run: ({ items }) => sizes.push(items.length) } })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      const inputs = entries(4, (index) => String(index).repeat(index === 1 ? 100_000 : 1))
      await rig.handle(async ({ jobs, tx }) => {
        await jobs.enqueueMany(encode, inputs)
        await tx.query(`update hf.job set input = '7' where input::text = '"2"'`)
      })
      await rig.time.advanceUntil(() => rig.count('completed') === 3 && rig.count('parked') > 0)

      assert.deepEqual(sizes, [3])
    })

    test('a batch commits under serializable', async () => {
      const db = { ...database, isolation: 'serializable' } as const
      const encode = job(media, db, {
        ...defaults,
        batch: { run: ({ items, complete }) => complete(({ tx }) => logAll(tx, items)) },
      })
      await using rig = await JobRig.open(engine, { jobs: [encode], db })
      await enqueue(rig, encode, 3)

      assert.deepEqual(await finish(rig), {})
      assert.deepEqual(await rig.lines(), ['0', '1', '2'])
    })
  })
}
