/**
 * A tenant that waited for its own part of the pool made the service shed other tenants' requests.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, query, service } from 'holdfast/services'
import { apiKey } from 'holdfast/auth'
import { z } from 'zod'
import { sleep } from '../../../src/core/base/world/wait.ts'
import type { Connection } from '../../../src/core/db/connection.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { noDatabase, startServices } from '../../support/manual-services.ts'
import { ManualWorld } from '../../support/manual-world.ts'

const reports = contract(
  'reports',
  { read: query({ input: z.object({}), output: z.int(), http: { route: 'GET /report' } }) },
  { principal: z.object({ id: z.string(), tenant: z.string() }) },
)

/** The handlers run no statements. */
const connection: Connection = {
  query: () => assert.fail(),
  script: () => assert.fail(),
  release: () => {},
}
const pool = { exclusive: false, acquire: async () => connection, close: async () => {} }

test("only the slow tenant's requests are rejected", async () => {
  const world = new ManualWorld()
  const declared = service(reports, noDatabase, {
    authenticate: apiKey({ toPrincipal: ({ credential }) => ({ id: 'ada', tenant: credential }) }),
    authorize: { read: 'authenticated' },
    handlers: {
      async read({ principal }) {
        if (principal?.tenant === 'evil') await sleep(world.timers, 400)
        return 1
      },
    },
  })
  const { sendPublic } = await startServices(world, [declared], {
    database: openDatabase(pool, world),
  })
  const outcomes = new Set<string>()
  const send = async (tenant: string): Promise<void> => {
    const { code = 'ok' } = await sendPublic({
      path: '/report',
      headers: { authorization: `Bearer ${tenant}` },
    })
    outcomes.add(`${tenant} ${code}`)
  }

  const requests: Promise<void>[] = []
  for (let n = 0; n < 500; n += 1) {
    requests.push(send(n % 6 === 0 ? 'acme' : 'evil'))
    await world.advance(20)
  }
  await world.run(Promise.all(requests))

  assert.deepEqual([...outcomes].toSorted(), ['acme ok', 'evil HF_OVERLOADED', 'evil ok'])
})
