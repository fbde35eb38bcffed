/**
 * The claims of the stress run, S1 to S4 of `../events.ts`, in a hostile world: whatever is lost, doubled,
 * delayed or killed, and at whatever step.
 *
 * `npm run holdfast -- sim test/stress/world --seeds 2000` tries worlds of all kinds;
 * `--mode exhaustive-crash` kills at each commit of one run, one after another.
 */
import type { WorkloadContext, Scenario } from 'holdfast-dev/sim'
import { writers } from './system.ts'

const WRITES = 12
const KEYS = 5
const TRIES_MAX = 200

export const scenario: Scenario = {
  // Two relays want the same partitions, and each may be killed or stand still while it has them.
  instances: { writers: 2, readers: 2 },

  // The subscribers fail at random on purpose, to exercise redelivery.
  allow: {
    errors: ['kept', 'loose', 'later'].map((event) => ({
      operation: `readers<writers.${event}`,
      error: /a reader has a bad moment/,
    })),
  },

  workload: async (w) => w.concurrently(WRITES, (n) => write(w, `w${n}`)),

  always: {
    // One sentence for three claims: a gap is a loss, a step back an inversion, a repetition a second effect.
    'per key, effects follow one another as the commits did': async ({ sql }) => {
      const wrong = await sql('readers')`
        select 1 from (select n, row_number() over (partition by key order by place) as at
                       from seen where key <> '') as effect where n <> at`
      return wrong.length === 0
    },
  },

  finally: {
    'what was committed had its effect once, and nothing else had one': async ({ sql }) => {
      const written = await sql('writers')`select id from written order by id collate "C"`
      const seen = await sql('readers')`select id from seen order by id collate "C"`
      return JSON.stringify(written) === JSON.stringify(seen)
    },
  },

  sometimes: {
    'an event was taken in by a second transaction': async ({ sql }) => {
      const [last] = await sql(
        'readers',
      )`select max(place)::int as place, count(*)::int as rows from seen`
      return Number(last?.['place']) > Number(last?.['rows'])
    },
  },
}

/** Insists until there is an answer: with one id, that is safe. */
async function write(w: WorkloadContext, id: string): Promise<void> {
  const keys = ['k0', `k${1 + w.random.integer(KEYS - 1)}`]
  for (let tries = 1; tries <= TRIES_MAX; tries += 1) {
    // oxlint-disable-next-line no-await-in-loop -- one try after another.
    const { kind } = await w.client(writers).write.outcome({ id, keys })
    if (kind === 'ok' || kind === 'refused') return
    // oxlint-disable-next-line no-await-in-loop -- and a pause between them.
    await w.sleep('200ms')
  }
  throw new Error(`${id} was never answered`)
}
