/**
 * Counts what the benchmark's transfer costs, at the socket and in the process. Unlike times, counts are
 * the same on every machine. Before you raise one, run `npm run bench -- transfer transfer-production`.
 */
import assert from 'node:assert/strict'
import crypto from 'node:crypto'
import { Agent, request } from 'node:http'
import { syncBuiltinESMExports } from 'node:module'
import { Socket } from 'node:net'
import { test, type TestContext } from 'node:test'
import { promiseHooks } from 'node:v8'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { startCollector } from '../../bench/method/collector.ts'
import { registerSdk } from '../../bench/method/opentelemetry-sdk.ts'
import { startProductionServer, startServer } from '../../bench/transfer/holdfast.ts'
import { generateSigningKey, signTokens } from '../../bench/transfer/production.ts'
import { nthTransfer, PATH } from '../../bench/transfer/workload.ts'
import { freshPostgresUrl, hasTransactionTimeout } from '../support/databases.ts'

/** The minimum of this many transfers leaves out background work, and statements that are prepared again. */
const TRANSFERS = 40

type Counted = 'roundTrips' | 'statements' | 'parses' | 'hashes' | 'stacks' | 'promises'

/** Returns a function that returns the counts since its last call. */
function startCounting(t: TestContext, url: string): () => Record<Counted, number> {
  const write = t.mock.method(Socket.prototype, 'write').mock
  const stacks = t.mock.method(Error, 'captureStackTrace').mock
  const hashes = (['hash', 'createHash'] as const).map((name) => t.mock.method(crypto, name).mock)
  syncBuiltinESMExports()
  let promises = 0
  const stop = promiseHooks.onInit(() => void (promises += 1))
  t.after(() => {
    stop()
    t.mock.restoreAll()
    syncBuiltinESMExports()
  })
  return () => {
    const sent = write.calls.filter(
      (call) => Object(call.this).remotePort === Number(new URL(url).port),
    )
    const types = sent.flatMap(({ arguments: [bytes, encoding] }) =>
      messageTypes(typeof bytes === 'string' ? Buffer.from(bytes, encoding) : Buffer.from(bytes)),
    )
    const counts = {
      roundTrips: sent.length,
      statements: types.filter((type) => type === 'E' || type === 'Q').length,
      parses: types.filter((type) => type === 'P' || type === 'Q').length,
      hashes: hashes.reduce((sum, each) => sum + each.callCount(), 0),
      stacks: stacks.callCount(),
      promises,
    }
    for (const each of [write, stacks, ...hashes]) each.resetCalls()
    promises = 0
    return counts
  }
}

/** Execute is `E`, Parse is `P`, and a simple query, which is both, is `Q`. */
function messageTypes(bytes: Buffer): readonly string[] {
  const types: string[] = []
  for (let at = 0; at < bytes.length; at += 1 + bytes.readUInt32BE(at + 1))
    types.push(bytes.toString('latin1', at, at + 1))
  return types
}

/** Sends transfers over HTTP, and checks the least of each count. The client creates two of the promises. */
async function assertCounts(
  t: TestContext,
  {
    url,
    origin,
    sender,
  }: { readonly url: string; readonly origin: string; readonly sender: object },
  { promises: promisesMax, ...expected }: Record<Counted, number>,
): Promise<void> {
  const agent = new Agent({ keepAlive: true })
  t.after(() => agent.destroy())
  t.mock.property(process, 'env', { ...process.env, NODE_ENV: 'production' })
  const options = {
    method: 'POST',
    agent,
    headers: { 'content-type': 'application/json', ...sender },
  }
  const statements = expected.statements + Number(await hasTransactionTimeout(url))
  const take = startCounting(t, url)
  const least: Record<string, number> = {}
  for (let n = 0; n < TRANSFERS; n += 1) {
    const status = await new Promise((resolve, reject) => {
      request(origin + PATH, options, (response) =>
        response.resume().on('end', () => resolve(response.statusCode)),
      )
        .on('error', reject)
        .end(JSON.stringify({ ...nthTransfer(0), id: `transfer-${n}` }))
    })
    assert.equal(status, 200)
    for (const [name, count] of Object.entries(take()))
      least[name] = Math.min(count, least[name] ?? count)
  }
  const { promises = Infinity, ...exact } = least
  assert.deepEqual(exact, { ...expected, statements })
  assert.ok(promises <= promisesMax, `${promises} promises, and the limit is ${promisesMax}`)
}

const COMMON = { parses: 0, hashes: 2, stacks: 0 }

for (const [writes, roundTrips, promises] of [
  ['query', 6, 80],
  ['defer', 3, 72],
] as const) {
  test(`a transfer that writes with ${writes} takes ${roundTrips} round trips and parses nothing`, async (t) => {
    const url = await freshPostgresUrl()
    const { origin, drain } = await startServer(url, writes)
    t.after(drain)
    const sender = { 'holdfast-caller': 'bench' }

    await assertCounts(
      t,
      { url, origin, sender },
      { ...COMMON, roundTrips, statements: 12, promises },
    )
  })
}

for (const [name, ratio] of [
  ['without', 0],
  ['with', 1],
] as const) {
  test(`a JWT, a tenant and metrics add no round trip, ${name} a trace`, async (t) => {
    await using resources = new AsyncDisposableStack()
    const url = await freshPostgresUrl()
    const production = {
      signingKey: generateSigningKey(),
      collector: await startCollector(resources),
    }
    resources.use(registerSdk(production.collector, ratio))
    const [token] = await signTokens(production.signingKey, 1)
    const running = await startProductionServer(url, 'query', production, {
      HOLDFAST_LOG_OUTPUT: 'none',
    })
    resources.defer(() => running.drain())
    const { origin } = running
    const sender = { authorization: `Bearer ${token}` }

    await assertCounts(
      t,
      { url, origin, sender },
      { ...COMMON, roundTrips: 6, statements: 20, hashes: 6, promises: 130 },
    )
  })
}

test("a connection writes nothing before the end of the event loop's iteration", async (t) => {
  const url = await freshPostgresUrl()
  const pool = connectPostgres({ url })
  t.after(() => pool.close())
  const connection = await pool.acquire(30_000)
  const take = startCounting(t, url)
  const before = new Promise((resolve) => setImmediate(() => resolve(take().roundTrips)))

  await connection.query('select 1')
  connection.release({ broken: false })

  assert.equal(await before, 0)
  assert.notEqual(take().roundTrips, 0)
})
