/**
 * Injected crashes can park a correct projection, schedule or workflow, so parked work is a violation only in a run
 * without a fault.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { schedule, workflow } from 'holdfast'
import { contract, type Service, service, system } from 'holdfast/services'
import { simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { z } from 'zod'
import { currentExecutionContext } from '../../../packages/dev/src/sim/kernel/current-process.ts'
import { Incarnation } from '../../../packages/dev/src/sim/kernel/process.ts'
import {
  ledger,
  release,
  totals,
} from '../../extensions/event-sourcing/projections/ledger/system.ts'
import { db, INSERT_RUN } from '../../core/jobs/schedules/jobs/system.ts'

/** Crashes its process until the work has been parked. */
class CrashLoop {
  isParked = false
  /** The simulated time from the last crash to the next run. */
  parkedMs: number | undefined
  #crashedAtMs = 0

  readonly onTelemetry: NonNullable<SimulateOptions['onTelemetry']> = (event) => {
    this.isParked ||= event.type === 'error' && String(event.error).includes('is parked')
    this.isParked ||= event.type === 'job' && event.change === 'parked'
  }

  readonly run = async (): Promise<void> => {
    if (this.isParked) {
      this.parkedMs ??= Date.now() - this.#crashedAtMs
      return
    }
    this.#crashedAtMs = Date.now()
    const worker = currentExecutionContext()
    assert.ok(worker instanceof Incarnation)
    worker.process.crash('killed')
    worker.process.start(100)
    await new Promise(() => {})
  }
}

/** The first of these commits belong to the start of the service, where no fault is injected. */
const earlyCrashes = (name: string): readonly string[] =>
  Array.from({ length: 8 }, (_, nth) => `crash:${name} at commit#${nth}`)

/** Runs a service that needs no requests, and whose background work must insert a row into `run`. */
const simulateUntilRow = (
  jobs: Service,
  onTelemetry: CrashLoop['onTelemetry'],
  hasFault: boolean,
) =>
  simulate(system('scheduled', { services: [jobs] }), {
    seeds: 1,
    // Without a fault, nothing retries the parked work, so a long recovery would only take time.
    ...(hasFault ? { plan: earlyCrashes('jobs') } : { plan: [], recoveryTimeout: '10s' }),
    onTelemetry,
    allow: { emptyWorkload: true },
    workload: (world) => world.sleep('2m'),
    eventually: {
      'the work commits': async ({ sql }) =>
        assert.notEqual((await sql('jobs')`select from run`).length, 0),
    },
  })

const SCENARIOS = {
  projection: ({ run, onTelemetry }: CrashLoop, hasFault: boolean) =>
    simulate(release([totals(1, { onEvent: run })]), {
      seeds: 1,
      plan: hasFault ? earlyCrashes('ledger') : [],
      onTelemetry,
      workload: async (world) => {
        const input = { id: 'a', cents: 1, owner: null }
        await world.retryUntilResolved(() =>
          world.client(ledger).pay.outcome(input, { idempotencyKey: 'only' }),
        )
      },
      finally: {
        'the event is applied': async ({ sql }) =>
          assert.equal((await sql('ledger')`select from total_v1`).length, 1),
      },
    }),
  schedule: ({ run, onTelemetry }: CrashLoop, hasFault: boolean) => {
    const jobs = service(contract('jobs', {}), db, {
      handlers: {},
      schedules: [
        schedule({
          name: 'tick',
          cron: '*/4 * * * * *',
          timeout: '1s',
          run: async ({ tx, scheduledAt }) => {
            await run()
            await tx.query(INSERT_RUN, [scheduledAt, 'only'])
          },
        }),
      ],
    })
    return simulateUntilRow(jobs, onTelemetry, hasFault)
  },
  workflow: ({ run, onTelemetry }: CrashLoop, hasFault: boolean) => {
    const api = contract('jobs', {})
    const payout = workflow(api, db, {
      name: 'payout',
      input: z.null(),
      id: () => 'only',
      async run(w) {
        await w.step('send', run)
        await w.transaction('record', ({ tx }) => void tx.defer(INSERT_RUN, [new Date(0), 'only']))
      },
    })
    const start = schedule({ name: 'start', cron: '4 0 * * * *', workflow: payout, input: null })
    const jobs = service(api, db, { handlers: {}, workflows: [payout], schedules: [start] })
    return simulateUntilRow(jobs, onTelemetry, hasFault)
  },
}

for (const [name, run] of Object.entries(SCENARIOS)) {
  test(`a ${name} that is parked after a fault resumes, and the run passes`, async () => {
    const loop = new CrashLoop()

    const { violations } = await run(loop, true)

    assert.deepEqual([loop.isParked, violations], [true, []])
    assert.ok((loop.parkedMs ?? Infinity) < 600_000, 'it did not have to wait for an hour')
  })

  test(`a ${name} that is parked without a fault is a violation`, async () => {
    const { violations } = await run(new CrashLoop(), false)

    assert.match(
      JSON.stringify(violations),
      name === 'projection' ? /is parked for an hour/ : /stopped 6 times in a row/,
    )
  })
}
