/** The rules of a workflow's output stream, which run on PGlite and on PostgreSQL. */
import assert from 'node:assert/strict'
import { before, test } from 'node:test'
import type { System } from 'holdfast/services'
import { readEvents } from '../../../packages/dev/src/sim/cluster/streamed-responses.ts'
import { createWriter, type Script, textOf } from './writer.ts'

/** A running system. */
export interface Deployment {
  fetch(path: string, init: Pick<RequestInit, 'method' | 'headers'>): Promise<Response>
  sql(text: string): Promise<readonly Record<string, unknown>[]>
}

const runOf = (id: string) => `run_id like '%/${id}'`
const chunksOf = (id: string) => `run = (select id from hf.job where ${runOf(id)})`
const writing =
  (...chunks: string[]): Script =>
  (w) =>
    w.step('write', ({ write }) => chunks.forEach((each) => write(each)))

/** Declares the tests. */
export function testOutputRules(deploy: (system: System) => Promise<Deployment>): void {
  const scripts = new Map<string, Script>()
  let app: Deployment
  before(async () => {
    app = await deploy(createWriter(async (w, input) => scripts.get(w.id)?.(w, input)))
  })

  const send = (method: string, path: string, headers = {}) =>
    app.fetch(`/drafts/${path}`, {
      method,
      headers: { 'x-tenant': 'one', 'idempotency-key': path, ...headers },
    })

  async function connect(method: string, path: string, headers = {}) {
    const events = readEvents(await send(method, path, headers))
    const reader = {
      position: { 'last-event-id': '' },
      /** Returns the next events, or all that remain. */
      async take(count = Infinity): Promise<string[]> {
        const texts: string[] = []
        while (texts.length < count) {
          const { value } = await events.next()
          if (value === undefined) break
          reader.position = { 'last-event-id': value.id ?? '' }
          texts.push(textOf(value))
        }
        return texts
      },
    }
    return reader
  }

  function start(id: string, script: Script) {
    scripts.set(id, script)
    return connect('POST', id)
  }

  const readAll = async (path: string, headers = {}) => (await connect('GET', path, headers)).take()

  test('1,000 tokens over half a second take few commits, and a late reader gets them all', async () => {
    const tokens = Array.from({ length: 1_000 }, (_, index) => `token ${index}`)
    let elapsedMs = 0
    const live = await start('many', (w) =>
      w.step('write', async ({ write }) => {
        const startedMs = Date.now()
        for (const [index, token] of tokens.entries()) {
          write(token)
          if (index % 10 === 0) await new Promise((resolve) => void setTimeout(resolve, 5))
        }
        elapsedMs = Date.now() - startedMs
      }),
    )
    assert.deepEqual(await live.take(), [...tokens, 'completed'])
    assert.deepEqual(await readAll('many'), [...tokens, 'completed'])
    const { length } = await app.sql(
      `select distinct xmin::text from hf.workflow_output where ${chunksOf('many')}`,
    )
    assert.ok(length > 1 && length <= 2 + elapsedMs / 50, `${length} commits in ${elapsedMs} ms`)
  })

  test('chunks of the largest size arrive in order, and a query can map them', async () => {
    const chunks = ['a', 'é'.repeat(8_191), 'b\n\nc', '"'.repeat(8_191)]
    assert.deepEqual(await (await start('large', writing(...chunks))).take(), [
      ...chunks,
      'completed',
    ])
    assert.deepEqual(await readAll('large/lengths'), ['1', '8191', '4', '8191', 'completed'])
  })

  test('a query and a repeated command continue after the last event', async () => {
    const gate = Promise.withResolvers<void>()
    const first = await start('again', async (w) => {
      await w.step('one', ({ write }) => ['a', 'b'].forEach((each) => write(each)))
      await w.step('two', async ({ write }) => gate.promise.then(() => write('c')))
    })
    assert.deepEqual(await first.take(1), ['a'])
    const readers = [
      await connect('GET', 'again', first.position),
      await connect('POST', 'again', first.position),
    ]
    for (const each of readers) assert.deepEqual(await each.take(1), ['b'])
    gate.resolve()
    for (const each of readers) assert.deepEqual(await each.take(), ['c', 'completed'])
    assert.equal((await send('POST', 'again', { 'last-event-id': 'end' })).status, 204)
  })

  test('a retried step replaces its own chunks, and keeps those of a parallel step', async () => {
    const [written, gate] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const live = await start('retried', (w) =>
      Promise.all([
        w.step('flaky', async ({ write, attempt }) => {
          write(`attempt ${attempt}`)
          written.resolve()
          await gate.promise
          if (attempt === 1) throw new Error('flaky')
        }),
        w.step('steady', async ({ write }) => written.promise.then(() => write('steady'))),
      ]),
    )
    assert.deepEqual(await live.take(2), ['attempt 1', 'steady'])
    // This chunk survives, so only the epoch shows that an earlier one is gone.
    const { position } = live
    gate.resolve()
    const expected = ['reload', 'steady', 'attempt 2', 'completed']
    assert.deepEqual(await live.take(), expected)
    assert.deepEqual(await readAll('retried', position), expected)
  })

  test('a worker that has lost its lease adds nothing, and the step starts again', async () => {
    const gate = Promise.withResolvers<void>()
    let calls = 0
    const live = await start('stale', (w) =>
      w.step('write', async ({ write }) => {
        write(`call ${(calls += 1)}`)
        if (calls === 1) await gate.promise.then(() => write('stale'))
      }),
    )
    assert.deepEqual(await live.take(1), ['call 1'])
    await app.sql(
      `update hf.job set owner = 'crashed', wake_at = now() + interval '1s' where ${runOf('stale')}`,
    )
    gate.resolve()
    assert.deepEqual(await live.take(), ['reload', 'call 2', 'completed'])
  })

  test('a step runs again if a failover has lost some of its chunks', async () => {
    const gate = Promise.withResolvers<void>()
    let calls = 0
    const live = await start('lost', (w) =>
      w.step('write', async ({ write }) => {
        write(`call ${(calls += 1)}`)
        await gate.promise
        write('rest')
      }),
    )
    await live.take(1)
    await app.sql(`delete from hf.workflow_output where ${chunksOf('lost')}`)
    gate.resolve()
    await live.take()
    assert.deepEqual(await readAll('lost'), ['call 2', 'rest', 'completed'])
  })

  test('an invalid chunk fails its step, and the reader learns that the run has failed', async () => {
    const live = await start('invalid', (w) =>
      w.step('write', ({ write }) => ['a', '', 'b'].forEach((each) => write(each)), {
        retry: ['1ms'],
      }),
    )
    // A live reader can miss the chunk of the first attempt.
    assert.equal((await live.take()).at(-1), 'failed')
    assert.deepEqual(await readAll('invalid'), ['a', 'failed'])
  })

  test('a new cycle continues the stream', async () => {
    const gate = Promise.withResolvers<void>()
    let cycles = 0
    const live = await start('cycles', async (w, input) => {
      const cycle = await w.step('write', async ({ write }) => {
        write(`cycle ${(cycles += 1)}`)
        return gate.promise.then(() => cycles)
      })
      return cycle === 1 ? w.again(input) : undefined
    })
    assert.deepEqual(await live.take(1), ['cycle 1'])
    gate.resolve()
    assert.deepEqual(await live.take(), ['cycle 2', 'completed'])
  })

  test('a position that a restore has given to another chunk, or that is invalid, reloads', async () => {
    const live = await start('restored', writing('lost'))
    await live.take(1)
    const { position } = live
    await live.take()
    await app.sql(
      `update hf.workflow_output set data = '"other"', written_at = now() + interval '1s' where ${chunksOf('restored')}`,
    )
    for (const headers of [position, { 'last-event-id': '99999999999.1.0.0' }])
      assert.deepEqual(await readAll('restored', headers), ['reload', 'other', 'completed'])
  })

  test('a later run with the same ID reloads a query, and is hidden from the earlier command', async () => {
    const live = await start('reused', writing('old'))
    await live.take(1)
    const { position } = live
    await live.take()
    await app.sql(`update hf.job set expires_at = now() where ${runOf('reused')}`)
    assert.deepEqual(await readAll('reused', position), ['reload', 'not-found'])
    scripts.set('reused', writing('new'))
    await (await connect('POST', 'reused', { 'idempotency-key': 'later' })).take()
    assert.deepEqual(await readAll('reused', position), ['reload', 'new', 'completed'])
    assert.deepEqual(await (await connect('POST', 'reused')).take(), ['not-found'])
  })

  test("a tenant does not see another's run", async () => {
    await (await start('private', writing('secret'))).take()
    assert.deepEqual(await readAll('private', { 'x-tenant': 'two' }), ['not-found'])
  })

  test('a query that opens just before its run starts follows that run', async () => {
    const early = await connect('GET', 'late')
    const taken = early.take()
    await app.sql('select pg_sleep(0.2)')
    await (await start('late', writing('a'))).take()
    assert.deepEqual(await taken, ['a', 'completed'])
  })

  test('a command that is refused, or that maps its chunks, starts and streams nothing', async () => {
    assert.equal((await send('POST', 'wrong?mistake=refuse')).status, 422)
    assert.equal((await send('POST', 'wrong?mistake=map')).status, 500)
    assert.deepEqual(await app.sql(`select from hf.job where ${runOf('wrong')}`), [])
  })
}
