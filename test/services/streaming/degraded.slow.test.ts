/** A download whose body uses a degraded result says so, or fails. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, edge, query, service, sql, system } from 'holdfast/services'
import { download } from 'holdfast/http'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'
import { sleep } from './gallery.ts'

const rates = contract('rates', { get: query({ input: z.object({}), output: z.string() }) })
const reports = contract('reports', {
  get: query({
    input: z.object({ title: z.string().optional() }),
    output: download(),
    http: { route: 'GET /report' },
  }),
})
const toRates = edge(rates, { deadline: '1s', ops: { get: { fallback: 'unknown' } } })
const database = () => sql({ migrations: new URL('./migrations/', import.meta.url) })

const services = [
  service(rates, database(), {
    handlers: {
      get: () => sleep(2_000).then(() => 'late'),
    },
  }),
  service(reports, database(), {
    uses: [toRates],
    authorize: { get: 'anyone' },
    handlers: {
      get: ({ input }) => ({
        async *body({ call }) {
          if (input.title !== undefined) yield input.title
          yield await call(toRates.get, {})
        },
      }),
    },
  }),
]

test('a fallback marks a download, or cuts it if its head has been sent', async () => {
  await using app = await startTestSystem(system('reports', { services }))
  const response = await app.fetch('/report')
  assert.deepEqual(
    [response.headers.get('holdfast-degraded'), await response.text()],
    ['fallback', 'unknown'],
  )
  await assert.rejects(async () => (await app.fetch('/report?title=Rates')).text())
})
