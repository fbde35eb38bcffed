/**
 * Refuses a variable that begins with `HOLDFAST_` and that no part of Holdfast reads, because its setting would
 * silently keep its default. Workers, services and tools often share an environment, so each accepts all names.
 */
import { editDistance } from '../base/edit-distance.ts'
import { HoldfastError } from '../base/errors/error.ts'
import type { Environment } from '../model/dependency.ts'

const PREFIX = 'HOLDFAST_'

/** The names without the prefix. The name of a service follows one that ends with an underscore. */
const NAMES = `
  ACCESS ADMIN_ALLOW_PLAINTEXT ADMIN_HOST ADMIN_PORT ADMIN_READ_TOKEN ADMIN_TLS_CERT ADMIN_TLS_KEY ADMIN_TOKEN
  ALLOW_PLAINTEXT BROKER_ACCEPT_DATA_LOSS CERTS CREDENTIALS_ DB_POOL_SIZE DEV_ALLOWED_HOSTS DEV_EMBEDDED DEV_SUPERVISED
  DEV_URL DIR ENCRYPTION_KEYS ETCD_PREFIX ETCD_URL FETCH_ALLOW HEALTH_PORT IDENTITY IDENTITY_ INTERNAL_HOST
  INTERNAL_PORT_ JWT_AUDIENCE
  JWT_ISSUER JWT_JWKS JWT_SECRET KAFKA_REPLICAS KAFKA_URL KAFKA_URL_ LOG_LEVEL LOG_OUTPUT MESH_HEADER MESH_SIDECAR
  METRICS_HOST METRICS_PORT PUBLIC_TIMEOUT_MS REDIS_URL REDIS_URL_ RELEASE ROLE SERVICES SHARDS_ SHUTDOWN_DELAY_MS
  SHUTDOWN_GRACE_MS TLS_CA TLS_CERT TLS_KEY TRUSTED_PROXIES UID URL_ WEBHOOK_SECRET_`
  .trim()
  .split(/\s+/)

/** Names that an operator may write with the prefix by mistake. */
const UNPREFIXED = ['DATABASE_URL', 'DATABASE_LISTEN_URL', 'DATABASE_PASSWORD_FILE', 'HOST', 'PORT']

/** Other tools have no names near these. They do near the rest, such as `DATABASE_URI` and `DATABASE_REPLICA_URLS`. */
const DISTINCTIVE = ['DATABASE_LISTEN_URL', 'DATABASE_PASSWORD_FILE']

/** Kubernetes and the links of Docker derive these from the name of a service, such as `holdfast-console`. */
const GENERATED = /_SERVICE_(?:HOST|PORT(?:_\w+)?)$|_PORT_\d+_(?:TCP|UDP|SCTP)(?:_[A-Z_]+)?$/

/** Checks the names of the variables that have a value. @throws HF_CONFIG_INVALID (effect none) */
export function assertKnownVariables(environment: Environment): void {
  assertSpelling(environment)
  const unknown = Object.keys(environment).filter(
    (name) =>
      name.startsWith(PREFIX) &&
      environment[name] &&
      !isKnown(name) &&
      !isGenerated(name, environment),
  )
  if (unknown.length === 0) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: unknown
      .map((name) => `${name} is unknown (the nearest name is ${findNearest(name)})`)
      .join('; '),
    fix: `Correct or remove it. If your own code reads it, give it a name that does not begin with ${PREFIX}.`,
  })
}

function assertSpelling(environment: Environment): void {
  const given = Object.keys(environment).filter((name) => name.startsWith('DATABASE_'))
  for (const wanted of DISTINCTIVE.filter((name) => !environment[name])) {
    // The name of a service can follow.
    const near = given.find(
      (name) =>
        !name.startsWith(`${wanted}_`) && editDistance(name, wanted) <= 2 && environment[name],
    )
    if (near !== undefined)
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: `${near} is unknown (the nearest name is ${wanted})`,
        fix: 'Correct or remove it. If your own code reads it, give it a less similar name.',
      })
  }
}

function isKnown(name: string): boolean {
  return NAMES.some((each) =>
    each.endsWith('_') ? name.startsWith(PREFIX + each) : name === PREFIX + each,
  )
}

function isGenerated(name: string, environment: Environment): boolean {
  const link = /^(.+?)_(?:PORT|NAME|ENV_\w+)$/.exec(name)?.[1]
  const isLink =
    link !== undefined && /^(?:tcp|udp|sctp):\/\//.test(environment[`${link}_PORT`] ?? '')
  return isLink || GENERATED.test(name)
}

function findNearest(name: string): string {
  const given = name.slice(PREFIX.length).toUpperCase()
  let nearest = { name: '', distance: Infinity }
  for (const each of [...NAMES, ...UNPREFIXED]) {
    const isFamily = each.endsWith('_')
    // Only the beginning is compared with a family. A whole name that is as near wins.
    const distance = isFamily
      ? editDistance(given.slice(0, each.length), each) + 1
      : editDistance(given, each)
    if (distance >= nearest.distance) continue
    nearest = {
      name: UNPREFIXED.includes(each) ? each : `${PREFIX}${each}${isFamily ? '<NAME>' : ''}`,
      distance,
    }
  }
  return nearest.name
}
