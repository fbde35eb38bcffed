/**
 * The minimal Holdfast service. It runs against the packed package, so it may import only public entry points.
 * Environment: `DATABASE_URL`. Sends its port to the parent process.
 */
import type { Schema } from 'holdfast'
import { contract, query, serve, service, sql, system } from 'holdfast/services'

/** Accepts any value. The peers do not validate either, and a schema library would add its own startup time. */
const anything: Schema<{ hello: string }> = {
  '~standard': {
    version: 1,
    vendor: 'bench',
    validate: (value) => ({ value: value as { hello: string } }), // The parent checks the response.
  },
}

const greetings = contract('greetings', {
  hello: query({ input: anything, output: anything, http: { route: 'GET /hello' } }),
})

const greeter = service(greetings, sql(), {
  authorize: { hello: 'anyone' },
  handlers: {
    hello: async ({ tx }) => {
      const { rows } = await tx.query<{ hello: string }>('select $1::text as hello', ['world'])
      return rows[0] ?? { hello: '' }
    },
  },
})

const { origin } = await serve(system('bench', { services: [greeter] }), {
  environment: { ...process.env, PORT: '0' },
})
process.send?.({ sample: { port: Number(new URL(origin).port) } })
