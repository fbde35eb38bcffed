/**
 * The POST routes of the console's API.
 *
 * Invariants:
 *   console-changes-are-audited: A change to a service is audited in that service's database. A fault or a request from
 *     the explorer is audited in the console's storage before it takes effect.
 */
import { formatDuration, Parameters, RequestError } from 'holdfast/internal'
import type { Fault } from './api.ts'
import type { ConsoleContext } from './context.ts'
import { declaredMapOf } from './declared-map.ts'
import { parseExplorerRequest, sendRequest } from './explorer.ts'
import type { FaultInjector } from './faults.ts'
import type { Handlers } from './route.ts'
import { addEntry } from './store/entries.ts'

/** The handlers by route. */
export const CHANGE_ROUTES: Handlers<'POST'> = {
  'POST /api/reconciliation/compare': {
    parameters: ['service', 'name', 'reason'],
    run: async (context, given) => {
      await context.change(given.text('service'), 'reconciliations.compare', given.all())
      return { message: 'The comparison is due now.' }
    },
  },
  'POST /api/shards/resume': {
    parameters: ['service', 'id'],
    run: async (context, given) => {
      await context.change(given.text('service'), 'shards.resume', given.all())
      return { message: 'The move is being resumed.' }
    },
  },
  'POST /api/shards/revert': {
    parameters: ['service', 'id', 'reason'],
    run: async (context, given) => {
      await context.change(given.text('service'), 'shards.revert', given.all())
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
