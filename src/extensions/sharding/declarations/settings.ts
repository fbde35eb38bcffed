/**
 * Reads the shards of the sharded services from the environment.
 */
import { findShardNamesProblem } from './sharding.ts'
import type { Work } from '../../../core/runtime/work.ts'

/** One shard of a service. The first is the service's own database, and has no `url` here. */
export interface ShardConfig {
  readonly name: string
  /** Without it, the database is on the shared server, or embedded. */
  readonly url: string | undefined
  readonly passwordFile: string | undefined
  /** How the servers of the other shards reach this one during a move. */
  readonly replicationUrl: string | undefined
  readonly listenUrl: string | undefined
}

type Environment = Readonly<Record<string, string | undefined>>

/** The helpers of `config.ts`. */
interface Reader {
  readonly envName: string
  readonly readUrl: (variable: string) => string | undefined
  readonly problems: string[]
}

/** Returns the shards of a service, or `undefined` if it is not sharded. */
export function readShardConfig(
  environment: Environment,
  { name: service, db }: Pick<Work, 'name' | 'db'>,
  { envName, readUrl, problems }: Reader,
): readonly ShardConfig[] | undefined {
  const list = `HOLDFAST_SHARDS_${envName}`
  const prefix = `DATABASE_URL_${envName}__`
  const given = Object.keys(environment).filter(
    (each) => each.startsWith(prefix) && environment[each],
  )
  if (db.sharding === undefined) {
    for (const variable of environment[list] ? [list, ...given] : given)
      problems.push(`${variable} is set, but '${service}' is not declared with sharded()`)
    return undefined
  }
  const names = environment[list]
    ? environment[list].split(',').map((each) => each.trim())
    : db.sharding.shards
  const problem = findShardNamesProblem(names)
  if (problem !== undefined) problems.push(`${list}: ${problem}`)
  const variables = names.slice(1).map((name) => prefix + name.toUpperCase())
  for (const variable of given.filter((each) => !variables.includes(each)))
    problems.push(
      `${variable} names none of the further shards of '${service}'. Its shards are ${names.join(', ')}, and the first uses DATABASE_URL_${envName}`,
    )
  // A forgotten URL must not create an embedded shard, which no other instance could reach.
  if (
    environment[`DATABASE_URL_${envName}`] ||
    (given.length > 0 && !environment['DATABASE_URL'])
  ) {
    for (const variable of [`DATABASE_URL_${envName}`, ...variables].filter(
      (each) => !environment[each],
    ))
      problems.push(`${variable} must be set, because another shard of '${service}' has a URL`)
  }
  if (environment[`DATABASE_REPLICA_URL_${envName}`])
    problems.push(
      `DATABASE_REPLICA_URL_${envName} is set, but a sharded service reads only from its primaries`,
    )
  return names.map((name, index) => {
    const suffix = `${envName}__${name.toUpperCase()}`
    return {
      name,
      url: index === 0 ? undefined : readUrl(`DATABASE_URL_${suffix}`),
      passwordFile: environment[`DATABASE_PASSWORD_FILE_${suffix}`] || undefined,
      replicationUrl: readUrl(`DATABASE_REPLICATION_URL_${suffix}`),
      listenUrl: readUrl(`DATABASE_LISTEN_URL_${suffix}`),
    }
  })
}
