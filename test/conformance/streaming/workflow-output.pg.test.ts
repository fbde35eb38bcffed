/** The output streams of workflows on PostgreSQL. */
import { after, suite } from 'node:test'
import { serve } from 'holdfast/services'
import { Client } from 'pg'
import { testOutputRules } from '../../services/streaming/output-rules.ts'
import { freshPostgresUrl } from '../../support/databases.ts'

suite('on PostgreSQL', () => {
  const stack = new AsyncDisposableStack()
  after(() => stack.disposeAsync())
  testOutputRules(async (system) => {
    const url = await freshPostgresUrl()
    const environment = {
      PORT: '0',
      DATABASE_URL_WRITER: url,
      HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
      HOLDFAST_LOG_OUTPUT: 'none',
    }
    const { origin } = stack.adopt(await serve(system, { environment }), (each) => each.drain())
    const db = stack.adopt(new Client(url), (client) => client.end())
    await db.connect()
    return {
      fetch: (path, init) => fetch(origin + path, init),
      sql: async (text) => (await db.query(text)).rows,
    }
  })
})
