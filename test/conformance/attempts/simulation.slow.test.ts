/**
 * Under the simulator's faults, `attempt` never repeats, and work with one attempt never starts twice.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { job, workflow } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { byLevel } from '../../support/level.ts'

const Payout = z.object({ id: z.string() })
const bank = contract('bank', { pay: command({ input: Payout, idempotencyKey: ({ id }) => id }) })

/** Runs payouts as jobs and as steps, and returns the `attempt` of each start of each one. */
async function runPayouts(
  maxAttempts: number,
  seed: number,
): Promise<ReadonlyMap<string, number[]>> {
  const starts = new Map<string, number[]>()
  const send = (name: string, attempt: number): Promise<void> => {
    starts.set(name, [...(starts.get(name) ?? []), attempt])
    return sleep(300)
  }
  const options = { input: z.string(), retry: { maxAttempts } }
  const wire = job({
    ...options,
    name: 'wire',
    run: ({ input, attempt }) => send(`job ${input}`, attempt),
  })
  const payout = workflow({
    ...options,
    name: 'payout',
    id: (id) => id,
    run: (w) => w.step('wire', ({ attempt }) => send(`step ${w.id}`, attempt), { pivot: true }),
  })
  const declared = service(bank, sql(), {
    jobs: [wire],
    workflows: [payout],
    handlers: {
      async pay({ input, jobs, workflows }) {
        await jobs.enqueue(wire, input.id)
        await workflows.start(payout, input.id)
      },
    },
  })
  const { violations } = await simulate(system('payouts', { services: [declared] }), {
    seeds: [seed],
    instances: { bank: 2 },
    async workload(sim) {
      for (let n = 0; n < 8; n += 1) {
        await sim
          .client(bank)
          .pay({ id: `p${n}` })
          .catch(() => undefined)
        await sleep(200)
      }
    },
  })
  assert.deepEqual(violations, [])
  return starts
}

const SEEDS = Array.from({ length: byLevel({ push: 3, full: 40 }) }, (_, index) => index + 1)

for (const [maxAttempts, repeatedKinds] of [
  [34, ['job', 'step']],
  [1, []],
] as const)
  test(`with maxAttempts ${maxAttempts}, the kinds that start twice are [${repeatedKinds.join()}]`, async () => {
    const repeated = new Set<string>()
    for (const seed of SEEDS)
      for (const [name, attempts] of await runPayouts(maxAttempts, seed)) {
        assert.equal(new Set(attempts).size, attempts.length, `${name} in seed ${seed}`)
        if (attempts.length > 1) repeated.add(name.split(' ')[0] ?? '')
      }
    assert.deepEqual([...repeated].toSorted(), repeatedKinds)
  })
