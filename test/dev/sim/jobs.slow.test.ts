import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type SimulateOptions, simulate } from 'holdfast-dev/sim'
import { formatJobCoverage } from '../../../packages/dev/src/cli/sim/case-coverage.ts'
import { assertProtected } from '../../support/seeds.ts'
import { jobSystem, work } from './job-system.ts'

function expectTotal(wanted: number): NonNullable<SimulateOptions['finally']> {
  return {
    [`the total is ${wanted}`]: async ({ sql }) => {
      const [row] = await sql('work')`select coalesce(sum(cents), 0)::int as total from seen`
      return row?.['total'] === wanted
    },
  }
}

async function pass(options: SimulateOptions) {
  const result = await simulate(jobSystem, { seeds: 1, ...options })
  assert.deepEqual(result.violations, [])
  return result
}

test('long and short sleeps of a job are skipped, and cost it no lease', async () => {
  const changes: string[] = []
  const { events } = await pass({
    faults: [],
    instances: { work: 2 },
    workload: async (w) => {
      await w.client(work).nap({ count: 1, ms: 3_600_000 })
      await w.client(work).nap({ count: 20, ms: 50_000 })
    },
    onTelemetry: (event) => void (event.type === 'job' && changes.push(event.change)),
    finally: expectTotal(2),
  })
  assert.equal(changes.filter((each) => each === 'started').length, 2)
  assert.ok(events < 20_000, String(events))
})

test('jobs are crashed, paused and canceled, and the coverage shows where', async () => {
  const { jobs } = await pass({
    seeds: 3,
    faults: ['job-crash', 'job-pause', 'job-cancel'],
    workload: (w) =>
      w.concurrently(
        12,
        async () => void (await w.client(work).nap.outcome({ count: 1, ms: 500 })),
      ),
  })
  const table = formatJobCoverage(jobs).join('\n')
  assert.match(table, /job work#nap .*\n.*\n.*\n +commit 1(?: +\d+×){4}\n +commit 2 .*×/)
  assert.match(table, /job work#send +0 of 4 cases/)
})

test('a TypeError in a job is a violation', async () => {
  const { violations } = await simulate(jobSystem, {
    seeds: 1,
    faults: ['job-crash'],
    workload: async (w) => void (await w.client(work).nap.outcome({ count: -1, ms: 0 })),
  })
  assert.equal(violations[0]?.check, 'work#nap does not fail')
})

test('a run ends after three cycles of an endless workflow, unless `eventually` needs more', async () => {
  const options: SimulateOptions = {
    faults: [],
    workload: (w) => w.client(work).start({ id: 'billing' }),
  }
  await pass({ ...options, finally: expectTotal(4) })
  await pass({ ...options, eventually: expectTotal(6) })
})

test('children, cycles and rate limits cause no violation under all faults', async () => {
  const children = await pass({
    seeds: 4,
    workload: async (w) => void (await w.client(work).start.outcome({ id: 'batch' })),
    finally: expectTotal(0),
  })
  const cycles = await pass({
    seeds: 2,
    workload: async (w) => {
      await w.client(work).send.outcome({ to: ['a', 'a', 'a'] })
      await w.client(work).start.outcome({ id: 'billing' })
    },
  })

  assertProtected(children, ['workflow-crash', 'job-cancel'])
  assertProtected(cycles, ['crash'])
})
