/**
 * Runs `behaviors.ts` in the simulator, and redelivers webhooks under faults.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { signWebhook, simulate, SIMULATED_WEBHOOK_SECRET } from 'holdfast-dev/sim'
import { byLevel } from '../../support/level.ts'
import { findProtectedRun } from '../../support/seeds.ts'
import { behaviors, type Target } from './behaviors.ts'
import { notesSystem } from './notes.ts'

const send: Target['send'] = (path, init) =>
  fetch(`http://notes/api${path}`, { redirect: 'manual', ...init })

test('the public API behaves in the simulator as it does on a real server', async () => {
  const passed: string[] = []

  const { violations } = await simulate(notesSystem(), {
    seeds: 1,
    faults: [],
    allow: {
      errors: [{ operation: 'notes.create', error: /printable ASCII/ }],
      noResult: ['notes GET /api/forms', 'notes GET /api/nowhere'],
    },
    workload: async () => {
      for (const [name, check] of Object.entries(behaviors)) {
        await check({ send, id: `id${passed.length}`, secret: SIMULATED_WEBHOOK_SECRET })
        passed.push(name)
      }
    },
  })

  assert.deepEqual(violations, [])
  assert.deepEqual(passed, Object.keys(behaviors))
})

test('a webhook that is redelivered until it is acknowledged takes effect once', async () => {
  await findProtectedRun(
    {
      recorded: 1,
      searchUpTo: byLevel({ push: 20, full: 8 }),
      isReached: ({ faultsFired }) => 'response-loss' in faultsFired,
    },
    (seeds: readonly number[]) =>
      simulate(notesSystem(), {
        seeds,
        workload: (world) =>
          world.concurrently(6, async (index) => {
            const id = `evt_${index % 3}`
            const body = JSON.stringify({ id })
            for (let attempt = 0; attempt < 200; attempt += 1) {
              const init = {
                method: 'POST',
                body,
                headers: signWebhook('standard', { id, body }),
                signal: AbortSignal.timeout(6_000),
              }
              if ((await send('/hooks/standard', init).catch(() => undefined))?.ok === true) return
              await world.sleep('500ms')
            }
          }),
        finally: {
          'each event was stored once': async ({ sql }) =>
            (await sql('notes')`select id from note`).length === 3,
        },
      }),
  )
})
