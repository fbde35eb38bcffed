/** The output streams of workflows in the test kit and the simulator, and their declarations. */
import assert from 'node:assert/strict'
import { after, suite, test } from 'node:test'
import { command, compensation, contract, service, sql } from 'holdfast/services'
import { download, serverSentEvents } from 'holdfast/http'
import { readEvents, simulate, type WorkloadContext } from 'holdfast-dev/sim'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'
import { byLevel } from '../../support/level.ts'
import { findProtectedRun } from '../../support/seeds.ts'
import { sleep } from './gallery.ts'
import { testOutputRules } from './output-rules.ts'
import { createWriter, postInSimulation, textOf } from './writer.ts'

const toTemplate = (text: string) => Object.assign([text], { raw: [text] })

suite('on PGlite', () => {
  const stack = new AsyncDisposableStack()
  after(() => stack.disposeAsync())
  testOutputRules(async (system) => {
    const allow = {
      errors: [
        { operation: 'writer:draft/flaky', error: /flaky/ },
        { operation: 'writer:draft/write', error: /a chunk of the output/ },
        { operation: 'writer.write', error: /without a function/ },
      ],
    }
    const app = stack.use(await startTestSystem(system, { allow }))
    return { fetch: app.fetch, sql: (text) => app.sql('writer')(toTemplate(text)) }
  })
})

test('a client that repeats its command gets each chunk once, despite crashes and shard moves', async () => {
  const chunks = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
  const office = createWriter(
    async (w) => {
      for (const half of [chunks.slice(0, 4), chunks.slice(4)])
        await w.step(`write:${half[0]}`, async ({ write }) => {
          for (const chunk of half) await sleep(700).then(() => write(chunk))
        })
    },
    { isSharded: true },
  )
  async function follow(w: WorkloadContext, id: string): Promise<void> {
    const headers = { 'x-tenant': 'one', 'idempotency-key': id, 'last-event-id': '' }
    let shown: string[] = []
    for (; headers['last-event-id'] !== 'end'; await w.sleep('200ms')) {
      const response = await postInSimulation(id, headers)
      if (response?.ok !== true) continue
      for await (const event of readEvents(response)) {
        headers['last-event-id'] = event.id ?? ''
        shown = event.type === 'reload' ? [] : [...shown, textOf(event)]
        if (event.type === 'reload') hasReloaded = true
      }
    }
    assert.deepEqual(shown, [...chunks, 'completed'])
  }
  let hasReloaded = false
  await findProtectedRun(
    {
      recorded: 2,
      searchUpTo: byLevel({ push: 20, full: 4 }),
      isReached: ({ faultsFired }) => hasReloaded && 'shard-move' in faultsFired,
    },
    (seeds: readonly number[]) =>
      simulate(office, {
        workload: async (w) => void (await Promise.all(['x', 'y', 'z'].map((id) => follow(w, id)))),
        instances: { writer: 2 },
        faults: ['shard-move', 'response-loss', 'duplicate', 'crash'],
        faultDuration: '8s',
        seeds,
      }),
  )
})

test('a command whose stream could not work is refused', () => {
  const http = { route: 'POST /a' }
  const valid = {
    input: z.object({}),
    output: serverSentEvents(z.string()),
    idempotencyKey: 'from-caller',
    idempotencyScope: 'service',
    http,
  }
  const database = sql({ migrations: new URL('./migrations/', import.meta.url) })
  const declare =
    (changes: object, others: object = {}) =>
    () => {
      const operations = { ask: command(Object({ ...valid, ...changes })), ...others }
      const handlers = Object.fromEntries(Object.keys(operations).map((name) => [name, () => {}]))
      service(
        contract('chat', operations),
        database,
        Object({ handlers, authorize: { ask: 'anyone' } }),
      )
    }
  declare({})()
  assert.throws(
    declare({ idempotencyKey: undefined, idempotencyScope: undefined }),
    /needs a required idempotencyKey/,
  )
  assert.throws(declare({ output: download() }), /only a query can be a download/)
  assert.throws(declare({ http: { ...http, status: 202 } }), /status 200/)
  assert.throws(declare({ http: { ...http, form: true } }), /cannot be combined/)
  assert.throws(declare({}, { undo: compensation('ask') }), /cannot have a compensation/)
})
