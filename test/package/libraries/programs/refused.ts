/** A system does not start with the versions in `REFUSED`, and its error says what to install. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, subscribe } from 'holdfast'
import { contract, serve, service, sql, system } from 'holdfast/services'
import { z } from 'zod'
import { createEnvironment } from './support.ts'

// As under `holdfast dev`, a service without a URL gets an embedded database.
process.env['HOLDFAST_DEV_EMBEDDED'] = 'true'

const notes = contract('notes', { added: event({ payload: z.string() }) })
const subscriptions = [subscribe(notes.added, () => {})]
const app = system('app', { services: [service(notes, sql(), { handlers: {}, subscriptions })] })

for (const [name, variables] of Object.entries({
  '@electric-sql/pglite': { DATABASE_URL: undefined },
  '@platformatic/kafka': { HOLDFAST_KAFKA_URL: 'kafka://127.0.0.1:1' },
  '@redis/client': { HOLDFAST_REDIS_URL: 'redis://127.0.0.1:1' },
})) {
  test(`an old ${name} is refused`, async () => {
    const environment = { ...(await createEnvironment()), ...variables }

    await assert.rejects(
      serve(app, { environment }).then((running) => running.drain()),
      (error) => `${String(error)} ${Object(error).fix}`.includes(`Install ${name}`),
    )
  })
}
