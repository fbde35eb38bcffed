/**
 * Jobs that are ordered by their key. The first letter of an input is its key.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type Job, job } from 'holdfast'
import { engines } from '../../support/databases.ts'
import { database, defaults, JobRig, log, media } from './rig.ts'

const keyed = { ...defaults, key: (input: string) => input.slice(0, 1) }

/** Declares a job that logs its input, unless that is in `broken`. */
const declare = (broken: ReadonlySet<string> = new Set(), options: object = {}): Job<string> =>
  job(media, database, {
    ...keyed,
    ordered: true,
    run({ input, tenant, complete }) {
      if (broken.has(`${tenant ?? ''}${input}`)) throw new Error('broken')
      return complete(({ tx }) => log(tx, `${tenant ?? ''}${input}`))
    },
    ...options,
  })

async function enqueue(
  rig: JobRig,
  declared: Job<string>,
  inputs: string,
  tenant?: string,
): Promise<string[]> {
  const entries = inputs.split(' ').map((input) => ({ input }))
  return (await rig.handle(({ jobs }) => jobs.enqueueMany(declared, entries), tenant)).map(
    ({ id }) => id,
  )
}

async function linesAfter(rig: JobRig, seconds: number): Promise<string> {
  await rig.time.advance(1_000, seconds)
  return (await rig.lines()).join(' ')
}

for (const engine of engines) {
  suite(`ordered jobs on ${engine.name}`, () => {
    test('a retry holds back only the later jobs of its key and tenant, and they need no turn', async () => {
      const broken = new Set(['a1'])
      const encode = declare(broken, { retry: ['5s'] })
      await using rig = await JobRig.open(engine, { jobs: [encode] }, 2)
      await enqueue(rig, encode, 'a1 a2 b1 a3')
      await rig.time.advance(1_000)
      await enqueue(rig, encode, 'a4', 'T')
      assert.equal(await linesAfter(rig, 2), 'b1 Ta4')
      assert.deepEqual((await rig.db.query('select key from hf.job_turn')).rows, [])

      broken.clear()
      assert.equal(await linesAfter(rig, 4), 'b1 Ta4 a1 a2 a3')
    })

    for (const verb of ['retry', 'dismiss', 'cancel', 'erase', 'delete'] as const)
      test(`a failed job holds its key until \`${verb}\``, async () => {
        const broken = new Set(['a1'])
        const encode = declare(broken, { retry: ['0s'] })
        await using rig = await JobRig.open(engine, { jobs: [encode] })
        const [id = ''] = await enqueue(rig, encode, 'a1 a2')
        await rig.until(encode, id, 'failed')
        assert.equal(await linesAfter(rig, 2), '')

        broken.clear()
        await rig.outside()[verb](encode, id)
        assert.equal(await linesAfter(rig, 2), verb === 'retry' ? 'a1 a2' : 'a2')
      })

    test('`onFailed` frees the key, and a later retry of that job precedes the waiting ones', async () => {
      const broken = new Set(['a1'])
      const encode = declare(broken, { retry: ['0s'], onFailed() {} })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      const [id = ''] = await enqueue(rig, encode, 'a1 a2')
      assert.equal(await linesAfter(rig, 3), 'a2')

      broken.clear()
      await rig.handle(async ({ jobs }) => {
        await jobs.enqueue(encode, 'a3')
        await jobs.retry(encode, id, { allow: ['handled'] })
      })
      assert.equal(await linesAfter(rig, 2), 'a2 a1 a3')
    })

    test('delays and priorities keep the order, and a replaced job goes to the end', async () => {
      const encode = declare(undefined, { onDuplicate: 'replace' })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      await rig.handle(async ({ jobs }) => {
        await jobs.enqueue(encode, 'a1', { delay: '3s', priority: -5 })
        await jobs.enqueue(encode, 'a2', { uniqueKey: 'u' })
        await jobs.enqueue(encode, 'a3', { priority: 9 })
        await jobs.enqueue(encode, 'a4', { uniqueKey: 'u' })
      })
      assert.equal(await linesAfter(rig, 2), '')
      assert.equal(await linesAfter(rig, 2), 'a1 a3 a4')
    })

    test('a worker that does not declare the order keeps it', async () => {
      const broken = new Set(['a1'])
      await using rig = await JobRig.open(engine, { jobs: [declare(broken, { ordered: false })] })
      await rig.outside().enqueueMany(declare(), [{ input: 'a1' }, { input: 'a2' }])
      assert.equal(await linesAfter(rig, 3), '')

      broken.clear()
      assert.equal(await linesAfter(rig, 5), 'a1 a2')
    })

    test('SQL, a declaration without `run` and an older release enqueue into the order', async () => {
      const broken = new Set(['a1'])
      const encode = declare(broken)
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      await enqueue(rig, encode, 'a1')
      await rig.db.query(`select hf.enqueue('encode', '"a2"', 1, key => 'a')`)
      await rig.outside().enqueue(job(keyed), 'a3')
      await rig.outside().enqueue(job({ ...defaults, run() {} }), 'a4')
      await assert.rejects(rig.db.query(`select hf.enqueue('encode', '"a5"', 1)`), /22023/)
      assert.equal(await linesAfter(rig, 3), '')

      broken.clear()
      assert.equal(await linesAfter(rig, 2), 'a1 a2 a3 a4')
    })

    test('the position follows earlier jobs although the clock has stepped back', async () => {
      const encode = declare()
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      await rig.handle(async ({ jobs, tx }) => {
        await jobs.enqueueMany(encode, [{ input: 'a1' }, { input: 'a2' }])
        await tx.query('update hf.job set key_position = key_position + 60e6')
        await jobs.enqueue(encode, 'a3')
      })
      assert.equal(await linesAfter(rig, 1), 'a1 a2 a3')
    })

    test('a first job whose turn was lost gets a new one', async () => {
      const encode = declare()
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      await rig.handle(async ({ jobs, tx }) => {
        await jobs.enqueueMany(encode, [{ input: 'a1' }, { input: 'a2' }])
        await tx.query('delete from hf.job_turn')
      })
      await rig.time.advance(8_000, 4)
      assert.equal(await linesAfter(rig, 2), 'a1 a2')
    })

    for (const ending of ['throw', 'array', 'array in complete'])
      test(`a batch keeps the order if a job fails with ${ending}`, async () => {
        const done: string[] = []
        const sizes: number[] = []
        let isBroken = true
        const encode = job(media, database, {
          ...keyed,
          ordered: true,
          batch: {
            run({ items, complete }) {
              sizes.push(items.length)
              const outcomes = items.map(({ input }) =>
                isBroken && input === 'a3' ? new Error('broken') : input,
              )
              if (ending === 'throw' && outcomes.some((each) => each instanceof Error))
                throw new Error('broken')
              return ending === 'array in complete' ? complete(() => outcomes) : outcomes
            },
          },
        })
        await using rig = await JobRig.open(engine, { jobs: [encode] })
        const inputs = 'a1 a2 b1 a3 a4 b2 a5 a6'
        const ids = await enqueue(rig, encode, inputs)
        const readDone = async (): Promise<string> => {
          await rig.time.advance(500, 2)
          done.length = 0
          for (const event of rig.telemetry)
            if (event.type === 'job' && event.change === 'completed')
              done.push(inputs.split(' ')[ids.indexOf(event.id)] ?? '')
          return done.toSorted((one, other) => one.charCodeAt(0) - other.charCodeAt(0)).join(' ')
        }
        assert.equal(await readDone(), 'a1 a2 b1 b2')
        assert.equal(sizes[0], 8)

        isBroken = false
        assert.equal(await readDone(), 'a1 a2 a3 a4 a5 a6 b1 b2')
      })
  })
}
