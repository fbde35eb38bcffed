/**
 * Parses the address of a Kafka cluster, and reads the variables that select it as the broker.
 */

/** The bootstrap brokers of a cluster, and how to connect to them. */
export interface KafkaAddress {
  readonly brokers: readonly { readonly host: string; readonly port: number }[]
  readonly usesTls: boolean
  readonly sasl:
    | {
        readonly mechanism: (typeof MECHANISMS)[number]
        readonly username: string
        readonly password: string
      }
    | undefined
}

/** The configuration of Kafka as the broker. */
export interface KafkaConfig {
  /** The options of `kafka(…)` with these names. No variable sets them. */
  readonly prefix?: string | undefined
  readonly connection?: object | undefined
  readonly url: string
  /** The URLs of individual services, with their credentials, by service name. */
  readonly urlsByService: ReadonlyMap<string, string>
  readonly replicas: number
}

/** The default and the range of the replication factor. */
export const KAFKA_REPLICAS = { fallback: 3, min: 1, max: 9 } as const

const MECHANISMS = ['SCRAM-SHA-512', 'SCRAM-SHA-256', 'PLAIN'] as const

const FORM =
  'must look like kafka://host:9092,kafka://… or, with TLS, kafkas://user:password@host:9093 (its value is not shown)'

/** Returns the address in a comma-separated list of URLs, or a description of its problem. */
export function parseKafkaUrl(text: string): KafkaAddress | string {
  const parts = text.split(',')
  const urls = parts.flatMap((each) => URL.parse(each.trim()) ?? []).filter(isBrokerUrl)
  const [first] = urls
  if (first === undefined || urls.length < parts.length) return FORM
  const differs = (url: URL): boolean =>
    (['protocol', 'username', 'password', 'search'] as const).some(
      (part) => url[part] !== '' && url[part] !== first[part],
    )
  if (urls.some(differs))
    return 'must have one scheme, and no other credentials than those in its first URL'
  const usesTls = first.protocol === 'kafkas:'
  const brokers = urls.map(({ hostname, port }) => ({
    host: hostname.replaceAll(/[[\]]/g, ''),
    port: Number(port || 9_092),
  }))
  if (first.username + first.password + first.search === '')
    return { brokers, usesTls, sasl: undefined }
  const mechanism = MECHANISMS.find(
    (each) => first.search === '' || first.search === `?mechanism=${each}`,
  )
  if (mechanism === undefined)
    return `can only have the parameter mechanism=${MECHANISMS.join('|')}`
  if (first.username === '' || first.password === '') return 'must have both a user and a password'
  if (mechanism === 'PLAIN' && !usesTls)
    return 'would send its password in plain text. Use kafkas://'
  try {
    const [username, password] = [
      decodeURIComponent(first.username),
      decodeURIComponent(first.password),
    ]
    return { brokers, usesTls, sasl: { mechanism, username, password } }
  } catch {
    return 'must have percent-encoded credentials'
  }
}

function isBrokerUrl({ protocol, hostname, pathname, hash }: URL): boolean {
  return /^kafkas?:$/.test(protocol) && hostname !== '' && pathname.length <= 1 && hash === ''
}

/** Reads the URLs. `envNames` has each service's form in a variable, by service name. */
export function readKafkaUrls(
  environment: Readonly<Record<string, string | undefined>>,
  envNames: ReadonlyMap<string, string>,
  problems: string[],
): Omit<KafkaConfig, 'replicas'> | undefined {
  const read = (name: string): string | undefined => {
    const text = environment[name] || undefined
    const parsed = text && parseKafkaUrl(text)
    if (typeof parsed === 'string') problems.push(`${name} ${parsed}`)
    if (text !== undefined && !environment['HOLDFAST_KAFKA_URL'])
      problems.push(`${name} is set, but HOLDFAST_KAFKA_URL is not`)
    return text
  }
  const url = read('HOLDFAST_KAFKA_URL')
  const urlsByService = new Map<string, string>()
  for (const [service, envName] of envNames) {
    const own = read(`HOLDFAST_KAFKA_URL_${envName}`)
    if (own !== undefined) urlsByService.set(service, own)
  }
  if (url === undefined) return undefined
  if (environment['HOLDFAST_REDIS_URL'])
    problems.push(
      'HOLDFAST_KAFKA_URL and HOLDFAST_REDIS_URL are both set, but a system has only one broker. Unset one of them',
    )
  return { url, urlsByService }
}
