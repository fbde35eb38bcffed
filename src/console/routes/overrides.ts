/**
 * The console's routes for overrides.
 */
import { listOverrideTargets } from '../../core/operate/overrides/targets.ts'
import { NO_EXPIRY_MS } from '../../core/operate/overrides/store.ts'
import { toDeclaredName } from '../../core/model/worker-name.ts'
import type { WorkerSnapshot } from '../../core/metrics/snapshot.ts'
import {
  describeLimits,
  describeSelector,
  type OperatorOverride,
} from '../../core/runtime/active-overrides.ts'
import type { OverrideRoutes, Override, OverrideTarget } from '../api/overrides.ts'
import type { Gathered } from '../api/conventions.ts'
import { gather, type RouteContext } from '../context.ts'
import { change, GATHERED, type Handlers } from '../route.ts'
import type { Application } from '../../core/runtime/work.ts'

const OVERRIDE = ['service', 'target', 'tenant', 'caller', 'reason']

/** The handlers by route. */
export const OVERRIDE_ROUTES: Handlers<OverrideRoutes> = {
  'GET /api/overrides': {
    permission: 'view',
    parameters: [],
    withoutPayloads: {
      ...GATHERED,
      overrides: {
        id: 'show',
        service: 'show',
        target: 'show',
        tenant: 'show',
        caller: 'show',
        subject: 'show',
        limits: 'show',
        actor: 'show',
        reason: 'show',
        instances: {},
      },
      targets: {
        service: 'show',
        name: 'show',
        label: 'show',
        kind: 'show',
        filters: 'show',
        effect: 'show',
        warning: 'show',
        limits: { field: 'show', declared: 'show' },
      },
    },
    run: async (context) => {
      const { items, unavailable } = await listOverrides(context)
      return { overrides: items, targets: listTargets(context.application), unavailable }
    },
  },
  'POST /api/overrides/set': {
    permission: 'change',
    parameters: [...OVERRIDE, 'for', 'pause', 'concurrency', 'rate', 'attempts', 'deadline', 'yes'],
    withoutPayloads: { message: 'show' },
    run: async (context, given) => {
      const { notes } = await change(context, given, 'overrides.set')
      return { message: ['The override applies within seconds.', ...notes].join(' ') }
    },
  },
  'POST /api/overrides/clear': {
    permission: 'change',
    parameters: [...OVERRIDE, 'id'],
    withoutPayloads: { message: 'show' },
    run: async (context, given) => {
      const { notes } = await change(context, given, 'overrides.clear')
      return { message: ['The override ends within seconds.', ...notes].join(' ') }
    },
  },
}

/** Returns the overrides that the instances enforce, or without instances those that are stored. */
export async function listOverrides({
  application,
  read,
  observed,
}: RouteContext): Promise<Gathered & { items: Override[] }> {
  if (observed !== undefined)
    return { items: listEnforcedOverrides(await observed.snapshots()), unavailable: [] }
  return gather(application.works, async (service) =>
    (await read(service, 'overrides.list')).overrides.map((each) => describe(service, each)),
  )
}

/** Returns the overrides that any instance enforces. */
export function listEnforcedOverrides(snapshots: readonly WorkerSnapshot[]): Override[] {
  return [...Map.groupBy(snapshots, ({ service }) => service)].flatMap(([service, instances]) => {
    const reported = instances.flatMap(({ overrides = [] }) => overrides)
    return [...new Map(reported.map((each) => [each.id, each])).values()].map((each) => {
      const applied = reported.filter((other) => other.id === each.id)
      return Object.assign(describe(service, each), {
        hasMatched: applied.some(({ hasMatched }) => hasMatched),
        instances: { applied: applied.length, total: instances.length },
      })
    })
  })
}

function describe(service: string, override: OperatorOverride): Override {
  const { id, target, tenant, caller, actor, reason, endsAtMs } = override
  return {
    id,
    service,
    target,
    tenant,
    caller,
    subject: describeSelector(override),
    limits: describeLimits(override),
    actor,
    reason,
    endsAtMs: endsAtMs === NO_EXPIRY_MS ? null : endsAtMs,
    hasMatched: null,
    instances: null,
  }
}

/** The page polls every second, and the warning of each target searches the whole system. */
const targetsByApplication = new WeakMap<Application, OverrideTarget[]>()

/** Returns what can be overridden. */
export function listTargets(application: Application): OverrideTarget[] {
  return targetsByApplication.getOrInsertComputed(application, () => buildTargets(application))
}

/** The sign after the name of the service says what kind of work a target is. */
function describeJobKind(target: string): string {
  if (/^[^#@]*:/.test(target)) return 'workflow'
  return /^[^#]*@/.test(target) ? 'schedule' : 'job'
}

function buildTargets(application: Application): OverrideTarget[] {
  return application.works.flatMap((work) =>
    listOverrideTargets(work).map(
      ({
        service,
        name,
        kind,
        filters,
        effect,
        refusal,
        declared: { deadlineMs, ...declared },
      }) => {
        const limits = Object.entries({ ...declared, deadline: deadlineMs }).flatMap(
          ([field, max]) =>
            max === undefined
              ? []
              : {
                  field,
                  declared: max === Infinity ? null : `${max}${field === 'deadline' ? 'ms' : ''}`,
                },
        )
        return {
          service,
          name,
          label: `${toDeclaredName(name)} (${kind === 'job' ? describeJobKind(name) : kind})`,
          kind,
          filters,
          limits,
          warning: work.otherTargets?.().describeExposure(name) ?? null,
          effect: refusal === undefined ? effect : `It cannot be overridden: ${refusal}.`,
        }
      },
    ),
  )
}
