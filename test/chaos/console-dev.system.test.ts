/**
 * Tests the console of `holdfast dev` through its API: access, traces, faults and stored history.
 */
import assert from 'node:assert/strict'
import { get } from 'node:http'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import type { ExplorerResponse, MapEdge } from '../../packages/dev/src/console/api.ts'
import { Storage } from '../../packages/dev/src/console/store/storage.ts'
import { runCli } from '../support/command-line.ts'
import { eventually } from '../support/eventually.ts'
import { project } from '../support/sim-project.ts'
import { startCommand, SYSTEM } from './console-process.ts'

const CALL = 'shop>stock.take'
const EVENT = 'shop>stock:started'

test('the console of holdfast dev', async (t) => {
  const folder = await project(t, { 'system.ts': SYSTEM })
  await using dev = await startCommand(folder.url('.'), ['dev'], {
    PORT: '0',
    HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
  })
  const post = async (path: string, id: string, extra = {}): Promise<ExplorerResponse> => {
    const headers = { 'content-type': 'application/json', ...extra }
    return dev.call('POST /api/operations/send', {
      method: 'POST',
      path,
      headers,
      body: JSON.stringify({ id }),
    })
  }
  const edgeOf = async (id: string): Promise<MapEdge> =>
    (await dev.call('GET /api/map', { windowMs: 3_600_000 })).edges.find(
      (each) => each.id === id,
    ) ?? assert.fail(id)

  await t.test('rejects a missing token and foreign Host and Origin headers', async () => {
    const statusOf = async (headers: Record<string, string>, path = '/?api=status') =>
      new Promise((resolve, reject) => {
        const { hostname, port } = new URL(dev.origin)
        get({ hostname, port, path, headers, agent: false }, (response) =>
          resolve(response.resume().statusCode),
        ).on('error', reject)
      })
    const authorization = `Bearer ${dev.token}`

    assert.equal(await statusOf({ authorization, origin: dev.origin }), 200)
    assert.equal(await statusOf({}), 401)
    assert.equal(await statusOf({ authorization: `${authorization}0` }), 401)
    assert.equal(await statusOf({}, `/?api=status&token=${dev.token}`), 401)
    for (const host of ['evil.example', 'localhost.evil.example', '127.0.0.1.evil.example:80']) {
      assert.equal(await statusOf({ authorization, host }), 403)
      assert.equal(await statusOf({ host }, '/'), 403)
    }
    for (const origin of ['https://evil.example', 'http://127.0.0.1:1', 'null'])
      assert.equal(await statusOf({ authorization, origin }), 403)
    assert.equal(await statusOf({}, '/../../dev/src/console/../../../../README.md'), 404)
    assert.equal(await statusOf({ authorization }, '/?api=traces&servce=shop'), 400)
    assert.match(
      (await dev.send('GET /api/status')).headers.get('content-security-policy') ?? '',
      /^default-src 'none'; script-src 'self';/,
    )
  })

  await t.test('the explorer sends its example, whose trace and log line appear', async () => {
    const { operations } = await dev.call('GET /api/operations')
    const example = operations.find(({ id }) => id === 'shop.buy')?.example ?? assert.fail()

    const { status, traceId } = await dev.call('POST /api/operations/send', example)

    assert.ok(status < 300)
    await eventually(async () => {
      const { spans, logs } = await dev.call('GET /api/trace', { traceId })
      assert.ok(
        spans.some(({ edge }) => edge === CALL) &&
          spans.some(({ edge }) => edge === 'public>shop.buy'),
      )
      assert.ok(logs.some(({ message, hasTrace }) => message === 'bought' && hasTrace))
    })
    for (const path of ['//evil.example/', 'http://evil.example/', '/a b'])
      assert.equal((await dev.send('POST /api/operations/send', { ...example, path })).status, 400)
  })

  await t.test('a partition fails a call, and the edge leads to its trace', async () => {
    await dev.call('POST /api/faults/set', { edge: CALL, fault: { kind: 'partition' } })
    const first = await post('/buy', 'p1')
    const { traceId } = await post('/buy', 'p2')

    assert.ok(first.status >= 500)
    await eventually(async () => {
      const { health, observed, failedTraceId } = await edgeOf(CALL)
      assert.deepEqual(
        [health, observed?.count, observed?.errors, failedTraceId],
        ['failing', 3, 2, traceId],
      )
    })
    const [slo] = (await dev.call('GET /api/slos')).slos
    assert.deepEqual([slo?.total, slo?.bad], [3, 2])
  })

  await t.test('dropped responses and latency cause unknown outcomes', async () => {
    for (const fault of [
      { kind: 'drop-responses', ratio: 1 },
      { kind: 'latency', delayMs: 60_000 },
    ] as const) {
      await dev.call('POST /api/faults/set', { edge: CALL, fault })
      const seen: string[] = []
      // On a busy machine, the deadline can pass before the call is sent.
      await eventually(async () => {
        const { traceId } = await post('/buy', fault.kind, { 'holdfast-deadline-ms': '400' })
        seen.push(traceId)
        const { items } = await dev.call('GET /api/unknown-outcomes')
        assert.ok(items.some((each) => each.edge === CALL && seen.includes(each.traceId)))
      })
    }
    await dev.call('POST /api/faults/clear', {})
    await eventually(async () => assert.ok((await post('/buy', 'again')).status < 300))
  })

  await t.test('events wait behind a partition, and arrive when it is removed', async () => {
    await dev.call('POST /api/faults/set', { edge: EVENT, fault: { kind: 'partition' } })
    await post('/start', 'e1')
    const delivered = async (): Promise<number> => {
      const { observed } = await edgeOf(EVENT)
      assert.ok(observed !== null && observed.errors > 0)
      return observed.count - observed.errors
    }

    assert.equal(await eventually(delivered), 0)
    await dev.call('POST /api/faults/clear', { edge: EVENT })
    await eventually(async () => assert.equal(await delivered(), 1))
  })

  await t.test('holdfast incident reports the history after the process has ended', async () => {
    await dev[Symbol.asyncDispose]()

    // An attached console has created its file later, but has read nothing.
    new Storage(fileURLToPath(folder.url('.holdfast/console/store-attached.sqlite'))).close()

    const cwd = fileURLToPath(folder.url('.'))
    const { code, out, errors } = await runCli(['incident', '--since', '2h'], {}, cwd)
    const output = out + errors

    assert.equal(code, 0, output)
    assert.match(
      output,
      /Injected a partition into shop>stock\.take[^]*failures? on shop>stock\.take/,
    )
    assert.match(output, /Using .*store-dev\.sqlite, which has the newer data/)
    assert.match(output, /leader stock\.sweep was acquired/)
    assert.match(output, /### Trace \w{32}/)
    assert.match(output, /There is no data from .* for shop, stock/)
  })
})
