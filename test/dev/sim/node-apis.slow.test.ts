/**
 * `http.request`, on which most HTTP clients are built, was rejected as a real socket.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { system } from 'holdfast/services'
import { simulate, type SimulationResult } from 'holdfast-dev/sim'
import { project } from '../../support/sim-project.ts'

const APP = `import http from 'node:http'
http.createServer((request, response) => request.url === '/inner'
  ? response.end('ok')
  : http.get(process.env.INNER_URL, (inner) => inner.pipe(response))
).listen(3000)`

async function run(entry: URL, innerUrl: string, seen: string[] = []): Promise<SimulationResult> {
  return simulate(system('plain', { services: [] }), {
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
    const entry = (await project(t, { 'app.js': APP })).url('app.js')
    const seen: string[] = []

    const first = await run(entry, `http://${host}/inner`, seen)
    const second = await run(entry, `http://${host}/inner`)

    assert.deepEqual([first.violations, seen], [[], ['ok', 'ok', 'ok']])
    assert.match(first.trace?.join('\n') ?? '', /app>app#2.*GET \/inner/)
    assert.equal(second.traceHash, first.traceHash)
  })
}

test('an unknown host is reported with its line and the option that maps it', async (t) => {
  const entry = (await project(t, { 'app.js': APP })).url('app.js')

  const { violations } = await run(entry, 'http://other.example.com/inner')

  assert.match(
    violations[0]?.detail ?? '',
    /'other\.example\.com' to the scenario's `vendors`.*app\.js:4/,
  )
})
