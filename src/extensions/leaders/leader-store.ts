/**
 * The lease store of a leader: PostgreSQL or etcd grants the lease, and `hf.lease` always records
 * it, because that row is what the fence checks.
 *
 * Invariants:
 *   tokens-increase-across-stores: A token from etcd is higher than the one in the row, and is used only after it has
 *     been written there. Tokens therefore increase across a change of store in either direction, and when etcd loses
 *     its data.
 *   stores-respect-each-other: While instances with different stores run side by side, neither kind takes over an
 *     unexpired lease of the other.
 *   etcd-name-belongs-to-one-database: A process competes in etcd only for a name that records its own database.
 */
import { isHoldfastError } from '../../core/base/errors/error.ts'
import type { Database } from '../../core/db/database.ts'
import { readDatabaseIdentity } from '../../core/db/database-identity.ts'
import type { World } from '../../core/base/world/world.ts'
import {
  createLeaseStore,
  type ExternalLeases,
  type Lease,
  type LeaseStore,
} from '../../core/db/leases/lease.ts'
import { RENEWALS_PER_TTL } from '../../core/db/leases/held-leases.ts'
import { TokenEpoch } from './token-epoch.ts'

/** Configures the lease stores of one leader. */
export interface LeaderStoreOptions {
  readonly world: World
  readonly database: Database
  readonly ttlMs: number
  /** If `undefined`, the database grants the leases. */
  readonly externalLeases: ExternalLeases | undefined
  /** The parts of an etcd key between the prefix and the name of the lease. */
  readonly scope: readonly string[]
  readonly onRestore: () => void
}

/** A lease store, and the holder under which it records leases. */
export interface LeaderStore extends LeaseStore {
  readonly holder: string
}

type ClaimOptions = Omit<LeaderStoreOptions, 'onRestore'>

const ETCD_HOLDER_PREFIX = 'etcd:'

/** The timeout of a request to etcd grows with the TTL, but an etcd that hangs must not delay the start for minutes. */
const VERIFY_TTL_MS_MAX = 10_000

/** Returns a function that creates the store for a holder ID. Each store handles one name. */
export function leaderStores(options: LeaderStoreOptions): (id: string) => LeaderStore {
  const { world, database, ttlMs, externalLeases, scope, onRestore } = options
  const { clock } = world
  const timeoutMs = ttlMs / RENEWALS_PER_TTL
  const epoch = new TokenEpoch(database, timeoutMs, onRestore)
  const external = externalLeases?.({ world, ttlMs, scope })
  let isClaimed = false
  return (id) => {
    const holder = external === undefined ? id : `${ETCD_HOLDER_PREFIX}${id}`
    const rows = createLeaseStore({ database, clock, holder, ttlMs, timeoutMs })
    const keys = external?.storeFor(holder)
    const record = async ({ name, token }: Lease): Promise<boolean> => {
      const params = [name, String(token), holder, ttlMs]
      const run = async (text: string): Promise<boolean> =>
        (await database.query(text, params, { timeoutMs })).rowCount > 0
      return (await run(EXTEND)) || run(ADOPT)
    }
    const acquire = async (name: string): Promise<readonly Lease[]> => {
      const state = await epoch.check(name)
      if (keys === undefined) return rows.acquire([name], state.tokenBase)
      if (!isClaimed) await claimName(options, name)
      isClaimed = true
      if (state.holder?.startsWith(ETCD_HOLDER_PREFIX) === false) return []
      const tokenBase = state.token > state.tokenBase ? state.token : state.tokenBase
      const [lease] = await keys.acquire([name], tokenBase)
      if (lease === undefined) return []
      if (await record(lease)) return [lease]
      await keys.release([lease])
      return []
    }
    return {
      holder,
      async acquire(names) {
        const leases = (await Promise.all(names.map(acquire))).flat()
        for (const { token } of leases) epoch.observe(token)
        return leases
      },
      async release(leases) {
        await rows.release(leases)
        await keys?.release(leases)
      },
    }
  }
}

/**
 * Refuses the start if the name belongs to another database (etcd-name-belongs-to-one-database). If etcd is down, the
 * process starts, and its election checks the name later.
 *
 * @throws HF_CONFIG_INVALID, HF_DB_* (effect none)
 */
export async function verifyLeaseName(options: ClaimOptions, name: string): Promise<void> {
  try {
    await claimName({ ...options, ttlMs: Math.min(options.ttlMs, VERIFY_TTL_MS_MAX) }, name)
  } catch (error) {
    if (!isHoldfastError(error, 'HF_LEASE_STORE_UNAVAILABLE')) throw error
  }
}

async function claimName(options: ClaimOptions, name: string): Promise<void> {
  const { world, database, ttlMs, externalLeases, scope } = options
  if (externalLeases === undefined) return
  await externalLeases({ world, ttlMs, scope }).claim(name, await readDatabaseIdentity(database))
}

// This is separate from ADOPT, which would wait for fenced transactions even if the token stays.
const EXTEND = `
  update hf.lease set expires_at = clock_timestamp() + $4::float8 * interval '1 millisecond'
  where name = $1 and token = $2::bigint and holder = $3`

const ADOPT = `
  insert into hf.lease as old (name, token, holder, expires_at)
  values ($1, $2::bigint, $3, clock_timestamp() + $4::float8 * interval '1 millisecond')
  on conflict (name) do update set token = excluded.token, holder = excluded.holder,
    expires_at = clock_timestamp() + $4::float8 * interval '1 millisecond'
  where old.token < excluded.token
    and (old.expires_at < clock_timestamp() or old.holder like '${ETCD_HOLDER_PREFIX}%')`
