/**
 * The console's routes for jobs.
 */
import { plural } from '../../core/base/errors/plural.ts'
import { explainJob } from '../../core/operate/jobs/explanations.ts'
import { TIME_RANGE } from '../../core/operate/search/operations.ts'
import type { FailedAttempt, JobRoutes, JobSummary, WaitReason } from '../api/jobs.ts'
import { type FieldMasks, keepCode } from '../redaction.ts'
import { assertRevision, change, GATHERED, type Handlers, PAGING } from '../route.ts'
import { countsRoute, listNewest } from '../work-lists.ts'

const JOBS = ['service', 'name', 'id', 'status', 'tenant', ...TIME_RANGE]

/** What every user sees of an attempt. */
export const ATTEMPT: FieldMasks<FailedAttempt> = {
  code: 'show',
  worker: 'show',
  release: 'show',
  traceId: 'show',
  message: 'hide',
  stack: 'hide',
}

/** A reason has no payloads (wait-reasons-omit-payloads in `wait-reasons.ts`). */
export const WAIT_REASON: FieldMasks<WaitReason> = { kind: 'show', text: 'show', jobId: 'show' }

/** What every user sees of a job. */
export const JOB_SUMMARY: FieldMasks<JobSummary> = {
  service: 'show',
  name: 'show',
  id: 'show',
  tenant: 'show',
  account: 'show',
  status: 'show',
  effect: 'show',
  remark: 'show',
  traceId: 'show',
  cursor: 'show',
  revision: 'show',
  key: 'hide',
  progress: 'hide',
  error: keepCode,
  errorCode: keepCode,
  inputPreview: 'hide',
  worker: 'show',
  risks: { risk: 'show', problem: 'show' },
  parent: { name: 'show', tenant: 'show', id: 'show', runId: 'show', key: 'hide', wakes: 'show' },
}

/** The handlers by route. */
export const JOB_ROUTES: Handlers<JobRoutes> = {
  'GET /api/jobs': {
    permission: 'view',
    parameters: [...PAGING, ...JOBS],
    payloadParameters: ['error'],
    withoutPayloads: { ...GATHERED, items: JOB_SUMMARY, next: 'show', names: 'show' },
    run: async (context, given) => ({
      ...(await listNewest(context, given, (service, query) =>
        context.read(service, 'jobs.search', query),
      )),
      names: context.application.works.flatMap(({ jobs }) =>
        jobs.flatMap(({ name, workflow }) => (workflow === undefined ? name : [])),
      ),
    }),
  },
  'GET /api/jobs/counts': countsRoute('jobs.counts'),
  'GET /api/job': {
    permission: 'view',
    parameters: ['service', 'name', 'id', 'tenant'],
    withoutPayloads: {
      ...JOB_SUMMARY,
      explanation: 'show',
      payloads: 'hide',
      history: ATTEMPT,
      waitsFor: WAIT_REASON,
    },
    run: async ({ read }, given) => {
      const service = given.text('service')
      const job = await read(service, 'jobs.show', given.all())
      return { service, ...job, explanation: explainJob(job) }
    },
  },
  'POST /api/jobs/retry': changeRoute('retry', 'Retried', ['allow', 'assume', 'result']),
  'POST /api/jobs/cancel': changeRoute('cancel', 'Canceled', []),
}

function changeRoute(
  action: 'retry' | 'cancel',
  done: string,
  options: readonly string[],
): Handlers<JobRoutes>['POST /api/jobs/retry'] {
  return {
    permission: 'change',
    parameters: [...JOBS, ...options, 'all', 'dryRun', 'reason', 'revision'],
    payloadParameters: ['error'],
    withoutPayloads: { message: 'show', revision: 'show' },
    run: async (context, given) => {
      if (action === 'retry' || given.flag('all') === true) assertRevision(given)
      const { count, notes, revision } = await change(context, given, `jobs.${action}`)
      const verb = given.flag('dryRun') === true ? `This will ${action}` : done
      if (given.optionalText('assume') !== undefined)
        return { message: 'The outcome was recorded.' }
      return { message: [`${verb} ${plural(count, 'job')}.`, ...notes].join(' '), revision }
    },
  }
}
