/**
 * Service instances: several processes of one service that share a database and a name but crash
 * independently.
 *
 * Invariants:
 *   instances-are-named-after-service: A single instance has the name of its service. Multiple instances are named
 *     `payments-1`, `payments-2` and so on.
 *   service-name-reaches-any-instance: `Cluster.resolve` returns all instances. Each request to the bare service name
 *     goes to a randomly chosen instance, as with DNS load balancing.
 */
import { HoldfastError, type System } from 'holdfast/internal'
import { randomFor } from '../kernel/prng.ts'

/** The maximum number of instances of one service. More would not reveal additional bugs. */
const INSTANCES_MAX = 16

/**
 * The number of instances of each service: either a fixed number or a range from which each run
 * draws.
 */
export type Instances = Readonly<Record<string, number | readonly [least: number, most: number]>>

/** Gives each service with a leader a second instance to take over, unless the scenario decides. */
export function withStandbyInstances({ services }: System, instances: Instances = {}): Instances {
  const led = services.filter(({ leaders }) => leaders.length > 0)
  return { ...Object.fromEntries(led.map(({ name }) => [name, 2])), ...instances }
}

/** Draws the instance counts for one run. */
export function drawInstanceCounts(
  seed: number,
  requested: Instances = {},
): Readonly<Record<string, number>> {
  return Object.fromEntries(
    Object.entries(requested).map(([name, count]) => {
      const [min, max] = boundsOf(count)
      return [name, min + Math.floor(randomFor(seed, `instances ${name}`) * (max - min + 1))]
    }),
  )
}

function boundsOf(count: Instances[string]): readonly [number, number] {
  return typeof count === 'number' ? [count, count] : count
}

/** Returns every name that a process of the service can have in any run. */
export function possibleInstanceNames(
  service: string,
  count: Instances[string] = 1,
): readonly string[] {
  const names = boundsOf(count).flatMap((each) => instanceNames(service, each))
  return [...new Set(names)]
}

/** Returns the names of a service's processes. */
export function instanceNames(service: string, count = 1): readonly string[] {
  if (count === 1) return [service]
  return Array.from({ length: count }, (_, index) => `${service}-${index + 1}`)
}

/**
 * Checks that `instances` and `cpu` name only existing services, and that the instance counts are
 * in range.
 *
 * @throws HF_CONFIG_INVALID
 */
export function validateServiceOptions(
  services: readonly string[],
  {
    instances = {},
    cpu = {},
  }: {
    readonly instances?: Instances | undefined
    readonly cpu?: Readonly<Record<string, unknown>> | undefined
  },
): void {
  for (const [option, byService] of Object.entries({ instances, cpu })) {
    const unknownName = Object.keys(byService).find((name) => !services.includes(name))
    if (unknownName === undefined) continue
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `the ${option} option names an unknown service '${unknownName}'. Known services: ${services.join(', ')}`,
    })
  }
  for (const [name, count] of Object.entries(instances)) {
    const [min, max] = boundsOf(count)
    const areIntegers = Number.isInteger(min) && Number.isInteger(max)
    if (areIntegers && min >= 1 && min <= max && max <= INSTANCES_MAX) continue
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `invalid instance count ${String(count)} for '${name}'. A service must have 1 to ${INSTANCES_MAX} instances`,
    })
  }
}
