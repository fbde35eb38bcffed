/**
 * Simulation scenario that checks the invariants of `../events.ts` under message loss,
 * duplication, delays and crashes.
 *
 * `npm run holdfast -- sim test/stress/world --seeds 2000` runs it with random faults.
 */
import type { WorkloadContext, Scenario } from 'holdfast-dev/sim'
import { writers } from './system.ts'

const WRITES = 12
const KEYS = 5
const MAX_ATTEMPTS = 200

export const scenario: Scenario = {
  // Two relays compete for the same partitions, and either may crash or pause while it holds them.
  instances: { writers: 2, readers: 2 },

  // The subscribers fail at random on purpose, to exercise redelivery.
  allow: {
    errors: ['kept', 'loose', 'later'].map((event) => ({
      operation: `readers<writers.${event}`,
      error: /simulated subscriber failure/,
    })),
  },

  workload: async (w) => w.concurrently(WRITES, (n) => write(w, `w${n}`)),

  always: {
    // This covers three invariants: a gap is a loss, a step back is a reordering, and a repeat is a
    // duplicate.
    'events with the same key are applied in commit order': async ({ sql }) => {
      const wrong = await sql('readers')`
        select 1 from (select n, row_number() over (partition by key order by place) as at
                       from seen where key <> '') as effect where n <> at`
      return wrong.length === 0
    },
  },

  finally: {
    'every committed event is applied once, and no other event is applied': async ({ sql }) => {
      const written = await sql('writers')`select id from written order by id collate "C"`
      const seen = await sql('readers')`select id from seen order by id collate "C"`
      return JSON.stringify(written) === JSON.stringify(seen)
    },
  },

  sometimes: {
    'a subscriber transaction is rolled back and retried': async ({ sql }) => {
      const [last] = await sql(
        'readers',
      )`select max(place)::int as place, count(*)::int as rows from seen`
      return Number(last?.['place']) > Number(last?.['rows'])
    },
  },
}

/**
 * Retries a write until its outcome is known. This is safe because the ID is the idempotency key.
 */
async function write(w: WorkloadContext, id: string): Promise<void> {
  const keys = ['k0', `k${1 + w.random.integer(KEYS - 1)}`]
  for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt += 1) {
    const { kind } = await w.client(writers).write.outcome({ id, keys })
    if (kind === 'ok' || kind === 'refused') return
    await w.sleep('200ms')
  }
  throw new Error(`write ${id} never received a response`)
}
