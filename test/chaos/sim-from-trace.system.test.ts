/**
 * Tests that the trace of a double charge in real processes becomes a seed that fails until the bug is fixed.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { simulate } from 'holdfast-dev/sim'
import type { Trace } from '../../packages/dev/src/console/api.ts'
import { callApi, eventually } from '../dev/console/running-market.ts'
import { startDev } from '../support/dev-process.ts'
import { linkTemplate } from '../support/pglite-template.ts'
import { project } from '../support/sim-project.ts'
import { createTheater } from '../dev/sim/generated/theater.ts'

test('a trace from the console reproduces its double charge', { timeout: 300_000 }, async (t) => {
  const charges = new Set<unknown>()
  const bank = createServer((request, response) => {
    // Every response to the first charge is lost.
    if (charges.add(request.headers['idempotency-key']).size > 1) response.writeHead(204).end()
  }).listen(0, '127.0.0.1')
  t.after(() => bank.close().closeAllConnections())
  await once(bank, 'listening')
  const files = await project(t, {
    'system.ts': `import { createTheater } from '${new URL('../dev/sim/generated/theater.ts', import.meta.url).href}'
export const app = createTheater('repeated-charge')`,
  })
  await linkTemplate(fileURLToPath(files.url('.holdfast')))
  await using dev = startDev(t, files, ['--no-watch'], {
    HOLDFAST_URL_BANK: `http://127.0.0.1:${(bank.address() as AddressInfo).port}`,
  })
  const origin = await dev.find(/"origin":"(.+?)"/)
  const response = await fetch(`${origin}/donations`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ donationId: 'd1', cents: 777 }),
  })
  const consoleUrl = await dev.find(/"console":"(.+?)"/)
  const traceId = response.headers.get('traceparent')?.split('-')[1]
  const { spans, values } = await eventually(async () => {
    const trace = await callApi<Trace>(consoleUrl, 'GET /api/trace', { traceId })
    return trace.statusCode !== null && trace
  })
  await dev.stop()
  await writeFile(files.url('trace.json'), JSON.stringify({ spans, values }))

  const { output } = await files.sim('--from-trace', 'trace.json', '--seeds', '1')
  const fixed = await simulate(createTheater(), {
    seeds: 1,
    generate: { trace: files.url('trace.json') },
  })

  assert.equal(charges.size, 2)
  assert.match(output, /"donationId":"d1"/)
  assert.match(output, /\+ bank\.requests \{"call":"bank\.charge",.*"cents":777\}/)
  assert.match(output, /holdfast replay \S+ \. --from-trace trace\.json/)
  assert.deepEqual(fixed.violations, [])
  assert.ok(
    Object.entries(fixed.exercised?.disturbances ?? {}).some(
      ([name, runs]) => /bank\.charge.* is lost/.test(name) && runs > 0,
    ),
  )
})
