/**
 * Attaches sagas to the core.
 */
import type { Feature } from '../../host/index.ts'
import { jobRuntimeOf } from '../jobs/index.ts'
import { SAGA_OPERATIONS } from './admin-operations.ts'
import { sagaHooks } from './hooks.ts'
import { measureSagas } from './measure.ts'
import { implementStepJob } from './run-step.ts'
import { SagaRuntime } from './runtime.ts'
import { ScanBounds } from './scan-bounds.ts'
import { SAGA_DUE_WORK, SAGA_HEARTBEAT } from './simulator-sql.ts'
import { SagaWorker } from './worker.ts'
import { SAGA_MIGRATIONS } from './tables.ts'

/** Durable sagas. */
export const sagasFeature: Feature = {
  name: 'sagas',
  isUsedBy: ({ service }) => service.sagas.length > 0,
  migrations: SAGA_MIGRATIONS,
  bucketTables: ['saga', 'saga_step'],
  shardTables: ['saga_control', 'saga_definition'],
  moveSafeTriggers: ['saga_ended'],
  overrideTargets: ({ name: service, sagas }) =>
    sagas.map((saga) => ({
      name: `${service}:${saga.name}`,
      kind: 'saga',
      declared: { concurrency: saga.concurrency.max ?? Infinity, rate: Infinity },
      filters: [],
      effect: 'Running steps finish. The sagas then wait, but their timeouts keep running.',
    })),
  gauges({ database }, report) {
    for (const { saga, ...counts } of database?.sagas ?? [])
      for (const [state, count] of Object.entries(counts)) report('sagas', count, { saga, state })
  },
  startsWhenInstalled: true,
  dueWork: SAGA_DUE_WORK,
  heartbeat: SAGA_HEARTBEAT,
  operations: SAGA_OPERATIONS,
  attach(context) {
    const jobs = jobRuntimeOf(context)
    const runtime = new SagaRuntime(context, jobs)
    jobs.onChildEnded = ({ name, id }) => runtime.onReady(name, id)
    jobs.implement = (job) => {
      const saga = context.service.sagas.find(({ name }) => name === job.saga)
      return saga === undefined ? job : implementStepJob(saga, job)
    }
    const names = context.service.sagas.map(({ name }) => name)
    const bounds = new ScanBounds(context.database, context.world.clock, names)
    return {
      hooks: sagaHooks(runtime),
      createWorker: (calls) => new SagaWorker(context, calls, runtime, bounds),
      measure: (timeoutMs) => measureSagas(context.database, context.service, timeoutMs, bounds),
    }
  },
}
