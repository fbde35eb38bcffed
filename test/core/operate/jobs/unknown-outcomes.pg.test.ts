/**
 * What the application and an operator can do with a job that may have taken effect, or that has failed.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { job, type Risk, startWorker } from 'holdfast'
import { z } from 'zod'
import { eventually } from '../../../support/eventually.ts'
import { queryOnce } from '../../../support/postgres-cluster.ts'
import { convertOldRows } from '../../../support/old-rows.ts'
import { startRepairs } from '../repairs/rig.ts'

test('a job with one attempt', async (t) => {
  const ledger: string[] = []
  let slow = Promise.withResolvers<void>()
  const pay = job({
    name: 'pay',
    input: z.string(),
    result: z.string(),
    retry: { maxAttempts: 1 },
    onDuplicate: 'ignore-until-finished',
    async run({ input, fail, retryAfter, attempt }) {
      ledger.push(`sent ${input}`)
      if (input.startsWith('slow')) await slow.promise
      if (input === 'slow and busy') return retryAfter('1ms')
      if (attempt > 1 && input === '401') return fail('401')
      if (attempt > 1) return input === 'key' ? retryAfter('1h') : 'receipt'
      if (input === 'declined') return fail('declined')
      throw new Error('504')
    },
    onFailed: ({ input }) => void (input === 'declined' || ledger.push(`refunded ${input}`)),
  })
  const book = job({
    name: 'book',
    retry: { maxAttempts: 1 },
    async run({ complete }) {
      await Promise.reject(new Error('504'))
      return complete(() => {})
    },
  })
  const bulk = job({
    name: 'bulk',
    batch: { run: () => Promise.reject(new Error('504')) },
    retry: ['0s'],
  })
  await using app = await startRepairs([], [pay, book, bulk])
  const { jobs } = app.worker
  const settle = () => app.worker.settle({ timeout: '60s' })
  async function start(input: string): Promise<string> {
    ledger.length = 0
    const { id } = await jobs.enqueue(pay, input, { uniqueKey: input })
    await settle()
    return id
  }
  const reasonOf = async (id: string, ...allow: Risk[]) =>
    (await jobs.retry(pay, { id }, { allow })).reasons[0]?.reason ?? ''

  await t.test('is recorded as succeeded, with a result and an audit entry', async () => {
    const id = await start('a')
    assert.match(await app.cli(`jobs retry pay ${id} --assume=failed`), /needs --reason/)
    assert.match(await app.cli(`jobs retry pay ${id} --assume=succeeded --reason=paid`), /--result/)
    await app.cli(`jobs retry pay ${id} --assume=succeeded --result="r7" --reason=paid`)
    await settle()
    assert.partialDeepStrictEqual(await jobs.get(pay, id), { status: 'completed', result: 'r7' })
    assert.deepEqual(await queryOnce(app.url, 'select action, reason from hf.audit'), [
      { action: 'retry assume="succeeded"', reason: 'paid' },
    ])
    assert.match(await app.cli(`jobs retry pay ${id} --assume=failed --reason=no`), /not parked/)
    assert.deepEqual(ledger, ['sent a'])
  })

  await t.test(
    'assumed-results-are-checked: is parked again for a result that does not fit',
    async () => {
      const id = await start('typo')
      for (const result of ['7', 'null']) {
        await app.cli(`jobs retry pay ${id} --assume=succeeded --result=${result} --reason=paid`)
        await settle()
        const { status, error } = (await jobs.get(pay, id)) ?? {}
        assert.equal(status, 'parked')
        assert.match(error ?? '', /was refused.*does not match its schema/)
      }
      await app.cli(`jobs retry pay ${id} --assume=succeeded --result="r7" --reason=paid`)
      await settle()
      assert.partialDeepStrictEqual(await jobs.get(pay, id), { status: 'completed', result: 'r7' })
      assert.deepEqual(ledger, ['sent typo'])
    },
  )

  await t.test(
    'skipped-writes-are-named: skips its `complete` only if that is allowed',
    async () => {
      const { id } = await jobs.enqueue(book)
      const assume = async (options: string): Promise<string> => {
        await settle()
        await app.cli(`jobs retry book ${id} --assume=succeeded --result=null ${options}`)
        await settle()
        const { status, error } = (await jobs.get(book, id)) ?? {}
        return `${status} ${error}`
      }
      assert.match(await assume('--reason=paid'), /^parked .*`--allow incomplete`/)
      assert.match(await assume('--reason=paid --allow=incomplete'), /^completed/)
    },
  )

  await t.test('needs no such permission if its batch has no `complete`', async () => {
    const { id } = await jobs.enqueue(bulk)
    await settle()
    await app.cli(`jobs retry bulk ${id} --assume=succeeded --result=null --reason=sent`)
    await settle()
    assert.equal((await jobs.get(bulk, id))?.status, 'completed')
  })

  await t.test('is refused a wrong result at once by a command that has its code', async () => {
    const command = 'jobs retry letter --all --assume=succeeded --result=7 --reason=sent'
    assert.match(await app.cli(command), /'letter' declares no result/)
  })

  await t.test('is refunded only after an operator has recorded its failure', async () => {
    const id = await start('b')
    assert.deepEqual(ledger, ['sent b'])
    await app.cli(`jobs retry pay ${id} --assume=failed --reason=unpaid`)
    await settle()
    assert.deepEqual(ledger, ['sent b', 'refunded b'])
    assert.match(await reasonOf(id), /pass `--allow handled`/)
  })

  await t.test('can be recorded as succeeded after a later attempt has failed it', async () => {
    const id = await start('401')
    await jobs.retry(pay, id, { allow: ['duplicate'] })
    await settle()
    assert.partialDeepStrictEqual(await jobs.get(pay, id), {
      status: 'failed',
      isOutcomeUnknown: true,
    })

    await app.cli(`jobs retry pay ${id} --assume=succeeded --result="r8" --reason=paid`)
    await settle()

    assert.partialDeepStrictEqual(await jobs.get(pay, id), { status: 'completed', result: 'r8' })
  })

  await t.test('takes its unique key back when it is retried', async () => {
    const id = await start('key')
    await jobs.retry(pay, id, { allow: ['duplicate'] })
    await settle()
    assert.equal((await jobs.enqueue(pay, 'key', { uniqueKey: 'key' })).id, id)
  })

  await t.test('is too late to cancel, and is then retried only if that is named', async () => {
    for (const [input, risk] of [
      ['c', 'duplicate'],
      ['declined', 'handled'],
    ] as const) {
      const id = await start(input)
      assert.equal((await jobs.cancel(pay, { uniqueKey: input })).skipped, 1)
      assert.match(await reasonOf(id, risk), /pass `--allow canceled`/)
      await jobs.retry(pay, id, { allow: [risk, 'canceled'] })
      await settle()
      assert.equal((await jobs.get(pay, id))?.status, 'completed')
    }
  })

  await t.test('is too late to cancel while it runs, and then never starts again', async () => {
    for (const [input, status] of [
      ['slow', 'parked'],
      ['slow and busy', 'canceled'],
    ] as const) {
      ledger.length = 0
      slow = Promise.withResolvers()
      const { id } = await jobs.enqueue(pay, input)
      await eventually(() => ledger.length > 0)
      assert.equal(await jobs.cancel(pay, id), 'too-late')
      slow.resolve()
      await settle()
      await jobs.runNow(pay, { id })
      await settle()
      assert.deepEqual([(await jobs.get(pay, id))?.status, ledger.length], [status, 1])
    }
  })

  await t.test('is not repeated if version 0.3 has stored its error as a failure', async () => {
    const id = await start('d')
    await queryOnce(
      app.url,
      `update hf.job set status = 'failed', error_code = 'HF_HANDLER_FAILED', expires_at = now() + interval '1 day' where id = '${id}'`,
    )
    assert.match(await reasonOf(id), /pass `--allow duplicate`/)
  })

  await t.test('refuses a risk that does not exist', () =>
    assert.rejects(
      // @ts-expect-error This was a risk of version 0.3.
      jobs.retry(pay, { status: 'failed' }, { allow: ['cleanup'] }),
      /must name one of/,
    ),
  )
})

const KEY = { uniqueKey: 'account-7' }

for (const onDuplicate of ['ignore', 'ignore-until-finished', 'replace'] as const)
  test(`jobs with unknown outcomes do not hold their unique key (${onDuplicate})`, async (t) => {
    const started: string[] = []
    const sync = job<string>({
      name: 'sync',
      retry: { maxAttempts: 1 },
      onDuplicate,
      async run({ input, signal }) {
        started.push(input)
        if (input === 'interrupted') await once(signal, 'abort')
        if (input !== 'fine') throw new Error('no response')
      },
    })
    await using old = await startRepairs([], [sync])
    const first = await old.worker.jobs.enqueue(sync, 'interrupted', KEY)
    await eventually(() => started.length === 1)
    await old.worker.drain({ timeout: '1s' })
    // Version 0.3 has left the key in place.
    if (onDuplicate === 'ignore')
      await queryOnce(old.url, `update hf.job set unique_key = split_part(unique_key, '!', 1)`)
    await convertOldRows(old.url)
    const worker = await startWorker({
      jobs: [sync],
      environment: { DATABASE_URL: old.url, HOLDFAST_LOG_OUTPUT: 'none' },
    })
    t.after(() => worker.drain())

    for (const input of ['lost', 'fine']) {
      await worker.jobs.enqueue(sync, input, KEY)
      await worker.settle()
    }

    const { items } = await worker.jobs.list(sync, KEY)
    assert.deepEqual(
      items.map(({ status }) => status),
      ['completed', 'parked', 'parked'],
    )
    const { reasons } = await worker.jobs.retry(sync, first.id, { allow: ['duplicate'] })
    assert.match(reasons[0]?.reason ?? '', /A later job has its unique key/)
    assert.deepEqual(started, ['interrupted', 'lost', 'fine'])
  })
