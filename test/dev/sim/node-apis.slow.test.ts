/** The APIs of Node.js work in a simulation: callbacks, `node:http` clients, `node:zlib` streams and abort signals. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { system } from 'holdfast/services'
import { simulate, type SimulationResult } from 'holdfast-dev/sim'
import { ask } from '../../support/sim-program.ts'
import { project } from '../../support/sim-project.ts'

const plain = system('plain', { services: [] })

// The simulator does not wait for a callback's promise.
for (const call of [
  'setImmediate(callback)',
  'timers.setImmediate(callback)',
  'timers.setTimeout(callback, 1)',
  'const timer = timers.setInterval(() => (clearInterval(timer), callback()), 1)',
  'crypto.randomBytes(4, callback)',
  'crypto.randomInt(4, callback)',
  'fs.readFile(import.meta.filename, callback)',
]) {
  test(`an async callback can wait for a timer in ${call}`, async (t) => {
    const files = await project(t, {
      'app.js': `import crypto from 'node:crypto'
import fs from 'node:fs'
import timers from 'node:timers'
import { scheduler } from 'node:timers/promises'
let isDone = false
const callback = async () => { await scheduler.wait(5); isDone = true }
${call}
export const fetch = () => Response.json(isDone)`,
    })
    let isDone: unknown

    await simulate(plain, {
      programs: { app: { entry: files.url('app.js') } },
      seeds: 1,
      faults: [],
      workload: async (w) => (isDone = (await w.request('app', { path: '/' })).json()),
    })

    assert.equal(isDone, true)
  })
}

const HTTP_APP = `import http from 'node:http'
http.createServer((request, response) => request.url === '/inner'
  ? response.end('ok')
  : http.get(process.env.INNER_URL, (inner) => inner.pipe(response))
).listen(3000)`

async function runHttpApp(
  entry: URL,
  innerUrl: string,
  seen: string[] = [],
): Promise<SimulationResult> {
  return simulate(plain, {
    programs: { app: { entry, env: { INNER_URL: innerUrl } } },
    hosts: { 'api.example.com': 'app' },
    seeds: 1,
    faults: [],
    keepTrace: true,
    workload: async (w) =>
      w.concurrently(3, async () => seen.push((await w.request('app', { path: '/' })).text)),
  })
}

for (const host of ['app', 'localhost:3000', 'api.example.com']) {
  test(`http.get reaches a program at ${host}, with the same trace in every run`, async (t) => {
    const entry = (await project(t, { 'app.js': HTTP_APP })).url('app.js')
    const seen: string[] = []

    const first = await runHttpApp(entry, `http://${host}/inner`, seen)
    const second = await runHttpApp(entry, `http://${host}/inner`)

    assert.deepEqual([first.violations, seen], [[], ['ok', 'ok', 'ok']])
    assert.match(first.trace?.join('\n') ?? '', /app>app#2.*GET \/inner/)
    assert.equal(second.traceHash, first.traceHash)
  })
}

test('an unknown host is reported with its line and the option that maps it', async (t) => {
  const entry = (await project(t, { 'app.js': HTTP_APP })).url('app.js')

  const { violations } = await runHttpApp(entry, 'http://other.example.com/inner')

  assert.match(
    violations[0]?.detail ?? '',
    /'other\.example\.com' to the scenario's `vendors`.*app\.js:4/,
  )
})

test('a program can compress and decompress with streams, in the same simulated time in every run', async (t) => {
  const files = await project(t, {
    'app.js': `import { randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import zlib from 'node:zlib'
const data = randomBytes(100_000)
const pairs = [['Gzip', 'Gunzip'], ['BrotliCompress', 'BrotliDecompress'], ['ZstdCompress', 'ZstdDecompress']]
export const fetch = async () => {
  const started = Date.now()
  const results = []
  for (const [pack, unpack] of pairs) {
    const stream = Readable.from([data]).pipe(zlib['create' + pack]()).pipe(zlib['create' + unpack]())
    results.push(data.equals(await buffer(stream)))
  }
  const error = await buffer(zlib.createGunzip().end('not gzip')).catch(({ code }) => code)
  return Response.json([results, error, Date.now() > started])
}`,
  })

  assert.deepEqual(await ask({ entry: files.url('app.js') }), [
    [true, true, true],
    'Z_DATA_ERROR',
    true,
  ])
})

test('a program can monitor the delay of its event loop', async (t) => {
  const files = await project(t, {
    'app.js': `import { monitorEventLoopDelay } from 'node:perf_hooks'
const delay = monitorEventLoopDelay()
delay.enable()
export const fetch = () => Response.json(delay.percentile(99) < 1000)`,
  })

  assert.equal(await ask({ entry: files.url('app.js') }), true)
})

test('a signal that follows another one aborts after a garbage collection', async () => {
  setFlagsFromString('--expose-gc')
  const collectGarbage: () => void = runInNewContext('gc')
  const aborted: string[] = []
  const follow = (signal: AbortSignal): void => {
    new Request('http://provider', { signal }).signal.addEventListener('abort', () =>
      aborted.push('request'),
    )
    AbortSignal.any([signal]).addEventListener('abort', () => aborted.push('any'))
  }

  const { violations } = await simulate(plain, {
    seeds: 1,
    faults: [],
    allow: { emptyWorkload: true },
    workload: async (w) => {
      const controller = new AbortController()
      follow(controller.signal)
      await w.sleep('1s')
      collectGarbage()
      controller.abort()
    },
  })

  assert.deepEqual([violations, aborted], [[], ['request', 'any']])
})
