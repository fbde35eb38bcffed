/**
 * Asks each shard whether it can serve its buckets. The directory and the load are on the first
 * shard, so they look normal while another one is down.
 */
import { isHoldfastError } from '../../../core/base/errors/error.ts'
import type { ShardDatabase } from '../routing/membership.ts'
import type { Finding } from './findings.ts'

/**
 * - `down`: the shard did not respond.
 * - `misconfigured`: it has no URL, or its database is not initialized as this shard.
 */
export type ShardHealth = 'up' | 'down' | 'misconfigured'

/** The health of one shard. It has a finding unless it is up. */
export interface ShardProbe {
  readonly health: ShardHealth
  readonly finding?: Finding
}

const TIMEOUT_MS = 5_000

/** Probes the shard with a name. It takes at most 5 seconds. */
export async function probeShard(
  shards: readonly ShardDatabase[],
  shard: string,
): Promise<ShardProbe> {
  const unavailable = (health: ShardHealth, problem: string): ShardProbe => {
    const message = `The shard '${shard}' ${problem}`
    return {
      health,
      finding: { kind: 'unavailable', shard, bucket: null, canMovingHelp: false, message },
    }
  }
  const database = shards.find(({ name }) => name === shard)?.database
  if (database === undefined)
    return unavailable('misconfigured', 'has buckets but is not configured. Add its name and URL.')
  try {
    const { rows } = await database.transaction({ timeoutMs: TIMEOUT_MS, readOnly: true }, (tx) =>
      tx.query<{ shard: string }>('select shard from hf.shard_identity'),
    )
    const [found] = rows
    if (found?.shard === shard) return { health: 'up' }
    return unavailable(
      'misconfigured',
      found === undefined
        ? 'is not initialized. Deploy every instance of the service with it.'
        : `has the URL of the shard '${found.shard}'. Correct its URL.`,
    )
  } catch (error) {
    if (!isHoldfastError(error)) throw error
    return unavailable(
      'down',
      `cannot be read (${error.code}), so requests for its buckets fail. Check its server and URL with \`holdfast doctor\`.`,
    )
  }
}
