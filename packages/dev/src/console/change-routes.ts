/**
 * The POST routes of the console's API.
 *
 * Invariants:
 *   C1. A change to a service is audited in that service's database. A fault or a request from the
 *       explorer is audited in the console's storage before it takes effect.
 */
import {
  describeRepair,
  formatDuration,
  type OperationResults,
  Parameters,
  plural,
} from 'holdfast/internal'
import type { Fault } from './api.ts'
import type { ConsoleContext } from './context.ts'
import { declaredMapOf } from './declared-map.ts'
import { parseExplorerRequest, sendRequest } from './explorer.ts'
import type { FaultInjector } from './faults.ts'
import { RequestError } from './request-error.ts'
import { type Handlers, JOBS, WORKFLOW, SELECTION } from './route.ts'
import { addEntry } from './store/entries.ts'
import { HOUR_MS } from './store/tallies.ts'
import { copyAudit } from './timeline.ts'

const CANCEL_MESSAGES = {
  canceled: 'The run was canceled, with any children. Its completed steps will be undone.',
  pending: 'The pivot is in progress. The run will be compensated only if the pivot fails.',
  'too-late': 'The run has passed its pivot. It is canceled only if it starts another cycle.',
  compensating: 'The run is already being compensated.',
  compensated: 'The run has already been compensated.',
  failed: 'The run has already failed.',
}

const OVERRIDE = ['service', 'target', 'tenant', 'caller', 'reason']

/** The handlers by route. */
export const CHANGE_ROUTES: Handlers<'POST'> = {
  'POST /api/overrides/set': {
    parameters: [...OVERRIDE, 'for', 'pause', 'concurrency', 'rate', 'attempts', 'deadline', 'yes'],
    run: async (context, given) => {
      const { notes } = await change(context, given, 'overrides.set')
      return { message: ['The override applies within seconds.', ...notes].join(' ') }
    },
  },
  'POST /api/overrides/clear': {
    parameters: OVERRIDE,
    run: async (context, given) => {
      const { notes } = await change(context, given, 'overrides.clear')
      return { message: ['The override ends within seconds.', ...notes].join(' ') }
    },
  },
  'POST /api/jobs/retry': {
    parameters: [...JOBS, 'all', 'reason'],
    run: async (context, given) => {
      const { count, notes } = await change(context, given, 'jobs.retry')
      return { message: [`Retried ${plural(count, 'job')}.`, ...notes].join(' ') }
    },
  },
  'POST /api/jobs/cancel': {
    parameters: [...JOBS, 'all', 'reason'],
    run: async (context, given) => {
      const { count, notes } = await change(context, given, 'jobs.cancel')
      return { message: [`Canceled ${plural(count, 'job')}.`, ...notes].join(' ') }
    },
  },
  'POST /api/workflow/retry': {
    parameters: [...WORKFLOW, 'assume', 'step', 'result', 'reason'],
    run: async (context, given) => {
      await change(context, given, 'workflows.retry')
      const isAssumed = given.optionalText('assume') !== undefined
      return { message: isAssumed ? 'The outcome was recorded.' : 'The run is being retried now.' }
    },
  },
  'POST /api/workflow/restart': {
    parameters: [...WORKFLOW, 'allow', 'dryRun', 'reason'],
    run: async (context, given) => {
      const lines = describeRepair(await change(context, given, 'workflows.restart'))
      return { message: given.flag('dryRun') ? lines.join('\n') : 'The run was restarted.' }
    },
  },
  'POST /api/workflow/abandon': {
    parameters: [...WORKFLOW, 'reason'],
    run: async (context, given) => {
      const { steps } = await change(context, given, 'workflows.abandon')
      const remaining =
        steps.length === 0 ? '' : ` These steps were not undone: ${steps.join(', ')}.`
      return { message: `The run was abandoned, with any children.${remaining}` }
    },
  },
  'POST /api/workflow/cancel': {
    parameters: [...WORKFLOW, 'reason'],
    run: async (context, given) => ({
      message: CANCEL_MESSAGES[await change(context, given, 'workflows.cancel')],
    }),
  },
  'POST /api/dead-letters/redrive': {
    parameters: [...SELECTION, 'reason'],
    run: async (context, given) => {
      const counts = await change(context, given, 'deadLetters.redrive')
      const count = counts.reduce((sum, each) => sum + each, 0)
      return { message: `Redrove ${plural(count, 'dead letter')}.` }
    },
  },
  'POST /api/dead-letters/skip': {
    parameters: ['service', 'edge', 'id', 'reason'],
    run: async (context, given) => {
      if (given.text('reason').trim() === '')
        throw new RequestError(400, 'Give the reason why the event is not needed.')
      if ((await change(context, given, 'deadLetters.skip')).some((count) => count > 0))
        return { message: 'Skipped the dead letter. It will not be delivered.' }
      throw new RequestError(409, 'The event is not a dead letter. Nothing was changed.')
    },
  },
  'POST /api/schedule/trigger': {
    parameters: ['service', 'name', 'reason'],
    run: async (context, given) => {
      await change(context, given, 'schedules.trigger')
      return { message: 'A run of the schedule is enqueued.' }
    },
  },
  'POST /api/reconciliation/compare': {
    parameters: ['service', 'name', 'reason'],
    run: async (context, given) => {
      await change(context, given, 'reconciliations.compare')
      return { message: 'The comparison is due now.' }
    },
  },
  'POST /api/shards/resume': {
    parameters: ['service', 'id'],
    run: async (context, given) => {
      await change(context, given, 'shards.resume')
      return { message: 'The move is being resumed.' }
    },
  },
  'POST /api/shards/revert': {
    parameters: ['service', 'id', 'reason'],
    run: async (context, given) => {
      await change(context, given, 'shards.revert')
      return { message: 'The move is being reverted.' }
    },
  },
  'POST /api/operations/send': {
    parameters: ['method', 'path', 'headers', 'body'],
    run: async (context, given) => {
      const { publicOrigin } = context
      if (publicOrigin === null)
        throw new RequestError(
          409,
          'To send requests, start the console with --public-origin, or `holdfast dev` with --app-url.',
        )
      const [method, path, headers, body] = ['method', 'path', 'headers', 'body'].map((name) =>
        given.raw(name),
      )
      const request = parseExplorerRequest({ method, path, headers, body })
      // The query, the headers and the body can contain secrets.
      audit(
        context,
        `Sent ${request.method} ${request.path.split('?', 1)[0]} from the API explorer.`,
      )
      return sendRequest(context, publicOrigin, request)
    },
  },
  'POST /api/faults/set': {
    parameters: ['edge', 'fault'],
    run: (context, given) => {
      const faults = faultsOf(context)
      const edge = readFaultyEdge(context, given.text('edge'))
      const [fault, description] = readFault(given.raw('fault'))
      const scope = edge.includes(':') ? `all events on ${edge.split(':', 1)[0]}` : edge
      const message = `Injected ${description} into ${scope}.`
      audit(context, message)
      faults.set(edge, fault)
      return { message }
    },
  },
  'POST /api/faults/clear': {
    parameters: ['edge'],
    run: (context, given) => {
      const faults = faultsOf(context)
      const text = given.optionalText('edge')
      const edge = text === undefined ? undefined : readFaultyEdge(context, text)
      const message = edge === undefined ? 'Removed all faults.' : `Removed the fault from ${edge}.`
      audit(context, message)
      faults.clear(edge)
      return { message }
    },
  },
}

/** Forwards a request to the operation, which validates its parameters. */
async function change<Name extends keyof OperationResults>(
  context: ConsoleContext,
  given: Parameters,
  method: Name,
): Promise<OperationResults[Name]> {
  const { fleet, actor, world } = context
  const result = await fleet.change(given.text('service'), method, { ...given.all(), actor })
  // The change has committed with its audit entry, so a failure to copy that entry is not an error.
  await copyAudit(context, world.clock.wallMs() - HOUR_MS).catch(() => undefined)
  return result
}

function audit({ storage, world, actor }: ConsoleContext, message: string): void {
  addEntry(storage, {
    atMs: world.clock.wallMs(),
    kind: 'operator',
    severity: 'info',
    message,
    actor,
  })
}

function faultsOf({ faults }: ConsoleContext): FaultInjector {
  if (faults !== undefined) return faults
  throw new RequestError(404, 'Faults can be injected only in `holdfast dev`.')
}

function readFaultyEdge({ system, faults }: ConsoleContext, edge: string): string {
  if (faults?.supports(edge) && declaredMapOf(system).edges.some(({ id }) => id === edge))
    return edge
  throw new RequestError(
    400,
    'A fault needs a call, or an event without a broker, that this process sends.',
  )
}

function readFault(json: unknown): [Fault, description: string] {
  const kind: unknown = Reflect.get(Object(json), 'kind')
  const fields = kind === 'latency' ? ['delayMs'] : kind === 'drop-responses' ? ['ratio'] : []
  const given = new Parameters(json, ['kind', ...fields])
  const delayMs = given.number('delayMs', 1, 60_000)
  const ratio = given.number('ratio', 0.001, 1)
  if (delayMs !== undefined)
    return [{ kind: 'latency', delayMs }, `${formatDuration(delayMs)} of latency`]
  if (ratio !== undefined)
    return [
      { kind: 'drop-responses', ratio },
      `the loss of ${Number((ratio * 100).toFixed(1))}% of responses`,
    ]
  if (kind === 'partition') return [{ kind }, 'a partition']
  throw new RequestError(
    400,
    "A fault is 'latency' with delayMs, 'drop-responses' with ratio, or 'partition'.",
  )
}
