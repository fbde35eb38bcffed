/** Each schema library types and validates the input of a job and of a route. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type } from 'arktype'
import { job, startWorker } from 'holdfast'
import { command, contract, serve, service, sql, system } from 'holdfast/services'
import * as v from 'valibot'
import { z } from 'zod'
import { assertResponse, createEnvironment, eventually, post } from './support.ts'

const SCHEMAS = {
  Zod: { plain: z.object({ seats: z.number() }), dated: z.object({ at: z.date() }) },
  Valibot: { plain: v.object({ seats: v.number() }), dated: v.object({ at: v.date() }) },
  ArkType: { plain: type({ seats: 'number' }), dated: type({ at: 'Date' }) },
}

for (const [name, { plain, dated }] of Object.entries(SCHEMAS)) {
  test(`${name}: a job receives a date, and an invalid input is rejected`, async (t) => {
    const received: Date[] = []
    const remind = job({
      name: 'remind',
      input: dated,
      run: ({ input }) => void received.push(input.at),
    })
    const worker = await startWorker({ jobs: [remind], environment: await createEnvironment() })
    t.after(() => worker.drain())

    // @ts-expect-error -- the input's type comes from the schema.
    await assert.rejects(worker.jobs.enqueue(remind, { at: true }), { code: 'HF_JOB_INVALID' })
    await worker.jobs.enqueue(remind, { at: new Date(5_000) })

    await eventually(() => assert.deepEqual(received, [new Date(5_000)]))
  })

  test(`${name}: a route names the field that is invalid`, async (t) => {
    const double = command({ input: plain, output: plain, http: { route: 'POST /double' } })
    const booking = service(contract('booking', { double }), sql(), {
      authorize: { double: 'anyone' },
      handlers: { double: ({ input }) => ({ seats: 2 * input.seats }) },
    })
    const app = await serve(system('app', { services: [booking] }), {
      environment: await createEnvironment(),
    })
    t.after(() => app.drain())

    await assertResponse(post(`${app.origin}/double`, '{"seats":2}'), 200, /^{"seats":4}$/)
    await assertResponse(post(`${app.origin}/double`, '{"seats":"two"}'), 400, /seats/)
  })
}
