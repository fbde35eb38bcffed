/**
 * Several processes of one service: on one database, under one name, and mortal one by one.
 *
 * Invariants:
 *   I1. A service with one instance is a process with the service's name; of several, the instances
 *       are `payments-1`, `payments-2` and so on.
 *   I2. `resolve` names all of them. Whoever asks for the service's name alone is led to one of them,
 *       to another one each time, as by a name server.
 */
import { HoldfastError } from 'holdfast/internal'
import { chance } from '../prng.ts'

/** Instances of one service at most: more show nothing that these do not. */
const INSTANCES_MAX = 16

/** How many processes services have, by name: so many, or from so many to so many, drawn for each world. */
export type Instances = Readonly<Record<string, number | readonly [least: number, most: number]>>

/** The numbers of one world. */
export function instancesIn(
  seed: number,
  wanted: Instances = {},
): Readonly<Record<string, number>> {
  return Object.fromEntries(
    Object.entries(wanted).map(([name, count]) => {
      const [least, most] = boundsOf(count)
      return [name, least + Math.floor(chance(seed, `instances ${name}`) * (most - least + 1))]
    }),
  )
}

function boundsOf(count: Instances[string]): readonly [number, number] {
  return typeof count === 'number' ? [count, count] : count
}

/** The names that processes of the service have in some world. */
export function namesInAll(service: string, count: Instances[string] = 1): readonly string[] {
  const names = boundsOf(count).flatMap((each) => instanceNames(service, each))
  return [...new Set(names)]
}

/** The names of a service's processes. */
export function instanceNames(service: string, count = 1): readonly string[] {
  if (count === 1) return [service]
  return Array.from({ length: count }, (_, index) => `${service}-${index + 1}`)
}

/**
 * Refuses what is said of services that do not exist, and numbers of instances that cannot be.
 *
 * @throws HF_CONFIG_INVALID
 */
export function refuseStrangers(
  services: readonly string[],
  {
    instances = {},
    cpu = {},
  }: {
    readonly instances?: Instances | undefined
    readonly cpu?: Readonly<Record<string, unknown>> | undefined
  },
): void {
  for (const [option, named] of Object.entries({ instances, cpu })) {
    const stranger = Object.keys(named).find((name) => !services.includes(name))
    if (stranger === undefined) continue
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `${option} names '${stranger}'; the services are ${services.join(', ')}`,
    })
  }
  for (const [name, count] of Object.entries(instances)) {
    const [least, most] = boundsOf(count)
    const areWhole = Number.isInteger(least) && Number.isInteger(most)
    if (areWhole && least >= 1 && least <= most && most <= INSTANCES_MAX) continue
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `a service has 1 to ${INSTANCES_MAX} instances, and '${name}' was given ${String(count)}`,
    })
  }
}
