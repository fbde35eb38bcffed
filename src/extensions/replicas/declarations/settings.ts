/**
 * Reads the URLs of read replicas from the environment.
 */
import type { Environment } from '../../../core/model/dependency.ts'

/** Where the replicas are. Each variable lists URLs, separated by commas. */
export interface ReplicaConfig {
  /** The replicas of the server in `DATABASE_URL`. */
  readonly sharedReplicaUrls: readonly string[]
  /** The replicas of individual services, by service name. They replace the shared ones. */
  readonly replicaUrls: ReadonlyMap<string, readonly string[]>
}

const VARIABLE = 'DATABASE_REPLICA_URL'
const PREFIX = 'DATABASE_REPLICA_URL_'
const REPLICAS_MAX = 16

/** A URL can itself contain commas. */
const SEPARATOR = /\s*,\s*(?=[a-z+]+:\/\/|socket:|\/|$)/i

const URL_START = /^(?:(?:postgres|pg|tcp)[\w+]*:\/\/|socket:|\/)/i

/** Adds each invalid variable to `problems`. */
export function readReplicaConfig(
  environment: Environment,
  services: readonly { readonly name: string }[],
  toEnvName: (name: string) => string,
  problems: string[],
): ReplicaConfig {
  const read = (suffix: string): readonly string[] => {
    const name = VARIABLE + suffix
    const urls = environment[name] ? environment[name].trim().split(SEPARATOR) : []
    if (!urls.every((url) => URL_START.test(url)))
      problems.push(
        `${name} must list URLs like postgres://user:password@host:5432/name, separated by commas (its value is not shown)`,
      )
    else if (urls.length > REPLICAS_MAX || new Set(urls).size < urls.length)
      problems.push(`${name} must list at most ${REPLICAS_MAX} replicas, and each only once`)
    if (urls.length > 0 && !environment['DATABASE_URL'] && !environment[`DATABASE_URL${suffix}`])
      problems.push(`${name} is set, but DATABASE_URL${suffix} is not`)
    return urls
  }
  const suffixes = new Map(services.map(({ name }) => [name, toEnvName(name)]))
  const known = [VARIABLE, ...Array.from(suffixes.values(), (suffix) => PREFIX + suffix)]
  for (const name of Object.keys(environment)) {
    if (name.startsWith(VARIABLE) && !known.includes(name))
      problems.push(`${name} names no service. Valid variables: ${known.join(', ')}`)
  }
  const own = Array.from(suffixes, ([service, suffix]) => [service, read(`_${suffix}`)] as const)
  return {
    sharedReplicaUrls: read(''),
    replicaUrls: new Map(own.filter(([, urls]) => urls.length > 0)),
  }
}
