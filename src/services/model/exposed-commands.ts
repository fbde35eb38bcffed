/**
 * Finds the commands without an idempotency key that retried work may repeat. The map's lint and the
 * confirmation of an override both report them.
 *
 * Only leaders declare their calls. Any other code that has `call` is assumed
 * to use every edge of its service, in any order, so a result is a possibility and not a proof. Effects
 * that bypass `call`, and the retries of clients, are not visible here.
 */
import { type EdgeOperation, edgeOperations } from '../../calls/model/edge.ts'
import { type ForeignService, isForeign } from './foreign-service.ts'
import { jobOperation } from '../../core/model/jobs/job.ts'
import { leaderOperation } from '../../extensions/leaders/declarations/leader.ts'
import type { Service } from './service.ts'
import type { System } from './system.ts'

/** A command without an idempotency key that may be sent more than once. */
export interface ExposedCommand {
  /** Such as `orders>sms.send`. */
  readonly edge: string
  /** The work that can run again and may call it, such as `orders#export`. */
  readonly callers: readonly string[]
}

interface Options {
  /** Selects only what the failure of these calls may repeat: `sms`, `sms.send`, `orders>sms` or `orders>sms.send`. */
  readonly failing?: string
  /** Returns false if the work is known not to use the edge. */
  readonly mayCall?: (work: string, edge: string) => boolean
}

/** Code that can make calls. */
interface Work {
  readonly name: string
  /** False for the handler of a command without a key, which runs again only if its caller does. */
  readonly isRetried: boolean
  readonly calls: readonly EdgeOperation[]
}

/** Returns the exposed commands of a system, sorted by edge. */
export function findExposedCommands(
  { services, external }: System,
  { failing, mayCall = () => true }: Options = {},
): readonly ExposedCommand[] {
  const calls = [...services, ...external.filter(isForeign)]
    .flatMap(listCalls)
    .filter(({ caller, edge }) => mayCall(caller, edge))
  const byCallee = Map.groupBy(calls, ({ callee }) => callee)
  const byCaller = Map.groupBy(calls, ({ caller }) => caller)

  // A failure travels up to the work that is retried, which then repeats the calls below it.
  const failed = new Set(
    calls.filter(({ names }) => failing === undefined || names.includes(failing)),
  )
  for (const { caller } of failed) for (const each of byCallee.get(caller) ?? []) failed.add(each)
  const repeated = new Set([...failed].filter((each) => each.isRetried).map((each) => each.caller))
  for (const name of repeated)
    for (const each of byCaller.get(name) ?? []) repeated.add(each.callee)

  const exposed = calls.filter(({ caller, isUnkeyed }) => isUnkeyed && repeated.has(caller))
  return [...Map.groupBy(exposed, ({ edge }) => edge)]
    .map(([edge, group]) => ({ edge, callers: [...new Set(group.map(({ caller }) => caller))] }))
    .toSorted((one, other) => (one.edge < other.edge ? -1 : 1))
}

function listCalls(service: Service | ForeignService) {
  return listWork(service).flatMap(({ name: caller, isRetried, calls }) =>
    calls.map(({ target, operation }) => {
      const callee = `${target}.${operation.name}`
      const edge = `${service.name}>${callee}`
      const names = [target, callee, `${service.name}>${target}`, edge]
      const isUnkeyed = operation.kind === 'command' && !operation.keyed
      return { caller, callee, edge, names, isRetried, isUnkeyed }
    }),
  )
}

function listWork(service: Service | ForeignService): Work[] {
  const all = service.uses.flatMap(edgeOperations)
  const retried = (name: string, calls: Work['calls'] = all): Work => ({
    name,
    isRetried: true,
    calls,
  })
  const handlers = Object.values(service.contract['~contract'].operations).flatMap((each) => {
    const canCall = isForeign(service) || service.handlers[each.name]?.prepare !== undefined
    if (each.kind === 'event' || !canCall) return []
    const isRetried = each.kind === 'query' || each.keyed
    return { name: `${service.name}.${each.name}`, isRetried, calls: all }
  })
  const subscriptions = (
    isForeign(service) ? service.subscriptions : service.subscriptions.filter(hasPrepare)
  ).map(({ event }) => retried(`${service.name}<${event.contract}.${event.name}`))
  if (isForeign(service)) return [...handlers, ...subscriptions]
  const { name, jobs, leaders } = service
  return [
    ...handlers,
    ...subscriptions,
    // The jobs include workflows, and the leaders include reconciliations.
    ...jobs
      .filter(({ schedule }) => schedule === undefined || hasPrepare(schedule))
      .map((each) => retried(jobOperation(service.name, each))),
    ...leaders.map((each) =>
      retried(
        leaderOperation(name, each.name),
        each.calls.map(({ operation }) => operation),
      ),
    ),
  ]
}

function hasPrepare({ handler }: { readonly handler: { readonly prepare?: unknown } }): boolean {
  return handler.prepare !== undefined
}
