/**
 * Tests that use the test kit, for any test runner.
 */
import assert from 'node:assert/strict'
import { job, replace, workflow } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'
import { booking, sendReceipt, vendor } from './jobs'

export function defineTests(test: (name: string, run: () => Promise<void>) => unknown): void {
  test('the test kit retries, compensates and skips time', async () => {
    const calls: string[] = []
    const fake = { call: async (name: string) => void calls.push(name), close: async () => {} }
    await using app = await startTestSystem(
      {
        jobs: [sendReceipt],
        workflows: [booking],
        dependencies: [vendor],
        migrations: 'schema.sql',
      },
      {
        replacements: [replace(vendor, () => fake)],
        allow: { errors: [{ operation: 'worker#send-receipt', error: /response was lost/ }] },
      },
    )
    await app.workflows.start(booking, 'a')
    await app.jobs.enqueue(
      sendReceipt,
      { orderId: 'flaky', placedAt: new Date(0) },
      { delay: '7d' },
    )

    await app.advance('6d')
    assert.deepEqual(calls, ['hold a', 'release a'])
    await app.advance('2d')

    assert.deepEqual(calls.slice(2), ['receipt flaky', 'receipt flaky'])
    assert.deepEqual(await app.sql('worker')`select name from effects order by name`, [
      { name: 'canceled a' },
      { name: 'receipt flaky 1970' },
    ])
  })

  test("a service's handler gets dates of the test's own realm", async () => {
    const isDate = command({ input: z.object({ at: z.date() }), output: z.boolean() })
    const clock = contract('clock', { isDate })
    const handlers = { isDate: ({ input }: { input: { at: Date } }) => input.at instanceof Date }
    await using app = await startTestSystem(
      system('app', { services: [service(clock, sql(), { handlers })] }),
    )

    assert.equal(await app.client(clock).isDate({ at: new Date() }), true)
  })

  test('the test kit finds a step that changes an outer variable', async () => {
    const leaky = workflow({
      name: 'leaky',
      input: z.string(),
      id: (id) => id,
      async run(w) {
        let total = 0
        await w.step('add', () => void (total += 1))
        await w.sleep('pause', '1h')
        await w.step('read', () => total)
      },
    })
    await using app = await startTestSystem({ workflows: [leaky] })

    await assert.rejects(
      app.workflows.start(leaky, 'a').then(() => app.advance('2h')),
      /total/,
    )
  })

  test('the test kit refuses the real network', async () => {
    const ping = job({
      name: 'ping',
      input: z.string(),
      run: async ({ input }) => void (await fetch(input)),
    })
    await using app = await startTestSystem({ jobs: [ping] })

    await assert.rejects(
      app.jobs.enqueue(ping, 'https://vendor.invalid').then(() => app.settle()),
      /vendor\.invalid/,
    )
  })
}
