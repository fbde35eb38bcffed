/**
 * Records in a key which database a service's streams belong to (prefix-belongs-to-one-database).
 */
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import { type PrefixOwner, sharedPrefixError } from '../brokers/prefix-owner.ts'
import { type RedisConnection, type RedisReply, replyToString } from './connection.ts'
import { ownerKey } from './names.ts'

/**
 * Records the owner's database, or refuses if another one is recorded.
 *
 * @throws HF_BROKER_MISCONFIGURED (effect none), HF_BROKER_UNAVAILABLE, HF_DB_*
 */
export async function claimPrefix(
  redis: RedisConnection,
  prefix: string,
  owner: PrefixOwner,
): Promise<void> {
  const key = ownerKey(prefix, owner.service)
  const identity = await owner.readIdentity()
  const recorded = await readOrRecord(redis, key, identity)
  if (recorded === null || replyToString(recorded) === identity) return
  throw sharedPrefixError(owner, prefix, {
    separate: 'its own Redis server, database number or `prefix`',
    handOver: `run the Redis command DEL ${key}`,
  })
}

/** Returns the earlier value of the key. */
async function readOrRecord(
  redis: RedisConnection,
  key: string,
  value: string,
): Promise<RedisReply> {
  try {
    return (
      (await redis.command('GET', key)) ?? (await redis.command('SET', key, value, 'NX', 'GET'))
    )
  } catch (cause) {
    if (!isHoldfastError(cause)) throw cause
    // Only a consumer that starts can empty a full server. The next start records the database.
    if (cause.detail.includes('OOM ')) return null
    if (!cause.detail.includes('NOPERM')) throw cause
    throw new HoldfastError('HF_BROKER_MISCONFIGURED', {
      detail: `the Redis user may not read and write the key ${key}`,
      fix: 'Apply the output of `holdfast export redis-permissions` again.',
      cause,
    })
  }
}
