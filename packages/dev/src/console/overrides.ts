/**
 * The console's view of operator overrides. It shows what the instances enforce, and not only what is stored.
 */
import type { System } from 'holdfast'
import {
  describeExposure,
  describeLimits,
  describeSelector,
  NO_EXPIRY_MS,
  FEATURES,
  listOverrideTargets,
  type ServiceSnapshot,
} from 'holdfast/internal'
import type { MapEdge, Override, OverrideTarget } from './api.ts'
import type { DeclaredEdge } from './declared-map.ts'

/** Returns the overrides that any instance enforces. */
export function listOverrides(snapshots: readonly ServiceSnapshot[]): Override[] {
  return [...Map.groupBy(snapshots, ({ service }) => service)].flatMap(([service, instances]) => {
    const reported = instances.flatMap(({ overrides = [] }) => overrides)
    return [...new Map(reported.map((each) => [each.id, each])).values()].map((each) => {
      const { id, target, tenant, caller, actor, reason, endsAtMs } = each
      const applied = reported.filter((other) => other.id === id)
      const [subject, limits] = [describeSelector(each), describeLimits(each)]
      return {
        id,
        service,
        target,
        tenant,
        caller,
        subject,
        limits,
        actor,
        reason,
        endsAtMs: endsAtMs === NO_EXPIRY_MS ? null : endsAtMs,
        hasMatched: applied.some(({ hasMatched }) => hasMatched),
        instances: { applied: applied.length, total: instances.length },
      }
    })
  })
}

/** The page polls every second, and the warning of each target searches the whole system. */
const targetsBySystem = new WeakMap<System, OverrideTarget[]>()

/** Returns what can be overridden. */
export function listTargets(system: System): OverrideTarget[] {
  const targets = targetsBySystem.get(system) ?? buildTargets(system)
  targetsBySystem.set(system, targets)
  return targets
}

function buildTargets(system: System): OverrideTarget[] {
  return system.services
    .flatMap((service) => listOverrideTargets(service, FEATURES))
    .map(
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
          kind,
          filters,
          limits,
          warning: describeExposure(system, name) ?? null,
          effect: refusal === undefined ? effect : `It cannot be overridden: ${refusal}.`,
        }
      },
    )
}

/** Returns the target that stands for an edge, and the overrides that restrict the edge at either end. */
export function overridesOfEdge(
  { services }: System,
  { id, kind, source, target, name }: DeclaredEdge,
  all: readonly Override[],
): Pick<MapEdge, 'overrideTarget' | 'overrides'> {
  const isService = (node: string): boolean => services.some((each) => each.name === node)
  const outgoing = kind === 'call' && isService(source) ? [id, `${source}>${target}`] : []
  const incoming =
    kind === 'event' ? [`${target}<${source}.${name}`] : [`${target}.${name}`, target]
  const targets = [...outgoing, ...(isService(target) ? incoming : [])]
  const isCaller = (caller: string): boolean =>
    caller === '' || caller === source || (kind === 'request' && /[.:]/.test(caller))
  return {
    overrideTarget: targets[0] ?? null,
    overrides: all.filter((each) => targets.includes(each.target) && isCaller(each.caller)),
  }
}
