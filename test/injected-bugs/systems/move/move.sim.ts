/**
 * Twelve clients increment a counter while it moves to another shard.
 */
import type { Outcome } from 'holdfast/services'
import type { WorkloadContext, Scenario } from 'holdfast-dev/sim'
import { directory, old, young } from './system.ts'

const COUNTS = 12
const TRIES_MAX = 500

/** The number of acknowledged increments. Reset for each run. */
let acknowledged = 0

export const scenario: Scenario = {
  workload: async (w) => {
    acknowledged = 0
    await retryUntilOk(w, () => w.client(old).open.outcome({ total: 0, seen: [] }))
    await Promise.all([w.concurrently(COUNTS, (n) => add(w, n)), move(w)])
  },

  finally: {
    'every increment is applied once': async ({ sql }) => {
      const [published] = await sql('directory')`select id from seen`
      const [shelf] = await sql(published === undefined ? 'old' : 'young')`select total from shelf`
      return shelf?.['total'] === acknowledged
    },
  },
}

async function move(w: WorkloadContext): Promise<void> {
  await w.sleep('100ms')
  const copy = await retryUntilOk(w, () => w.client(old).seal.outcome({}))
  await retryUntilOk(w, () => w.client(young).open.outcome(copy))
  await retryUntilOk(w, () => w.client(directory).publish.outcome({}))
}

/** Looks up the counter's shard and increments it there, retrying until it succeeds. */
async function add(w: WorkloadContext, n: number): Promise<void> {
  for (let tries = 1; tries <= TRIES_MAX; tries += 1) {
    const { owner } = await retryUntilOk(w, () => w.client(directory).where.outcome({}))
    const { add: count } = owner === 'old' ? w.client(old) : w.client(young)
    const { kind } = await count.outcome({ id: `c${n}` })
    if (kind === 'ok') {
      acknowledged += 1
      return
    }
    await w.sleep('100ms')
  }
  throw new Error('no shard accepted the increment')
}

async function retryUntilOk<Op>(w: WorkloadContext, send: () => Promise<Outcome<Op>>) {
  for (let tries = 1; tries <= TRIES_MAX; tries += 1) {
    const outcome = await send()
    if (outcome.kind === 'ok') return outcome.value
    await w.sleep('200ms')
  }
  throw new Error('the call did not succeed after all retries')
}
