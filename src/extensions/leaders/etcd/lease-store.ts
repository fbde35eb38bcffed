/**
 * A lease store in etcd. It keeps `holder-stops-before-expiry`, `lease-tokens-never-decrease` and
 * `lease-rows-are-never-deleted` of `lease.ts`, and etcd's clock decides expiry.
 *
 * Each name has two keys. `<name>/holder` is attached to an etcd lease and disappears with it.
 * `<name>/token` holds the last token and is never deleted. One transaction writes both, provided
 * that there is no holder and the token has not changed since it was read. A third key, `<name>/database`, records
 * the database that the name belongs to.
 *
 * Rejected: the revision as the token. It cannot be compared with the tokens of another store, and
 * it starts again when the cluster is rebuilt.
 */
import { Buffer } from 'node:buffer'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { Clock } from '../../../core/base/world/world.ts'
import {
  type ExternalLeases,
  type Lease,
  type LeaseStore,
  localDeadline,
} from '../../../core/db/leases/lease.ts'
import type { EtcdOptions } from '../declarations/settings.ts'
import { EtcdClient, fieldOf } from './client.ts'

/** Configures a lease store in etcd. */
export interface EtcdLeaseStoreOptions {
  readonly client: EtcdClient
  readonly clock: Clock
  /** The prefix of the keys, without a trailing slash. */
  readonly prefix: string
  readonly holder: string
  /** etcd rounds the TTL up to whole seconds and to its own minimum, 2 seconds by default. */
  readonly ttlMs: number
}

/** The two keys of a name, read at one revision. */
interface Keys {
  readonly holder: string | undefined
  readonly leaseId: unknown
  readonly token: bigint
  readonly tokenRevision: unknown
  readonly isReleased: boolean
}

/** Acquires and releases leases in etcd for one holder. */
export class EtcdLeaseStore implements LeaseStore {
  readonly #options: EtcdLeaseStoreOptions

  constructor(options: EtcdLeaseStoreOptions) {
    this.#options = options
  }

  async acquire(names: readonly string[], tokenBase = 0n): Promise<readonly Lease[]> {
    const leases = await Promise.all(names.map((name) => this.#acquireOne(name, tokenBase)))
    return leases.filter((each) => each !== undefined)
  }

  async release(leases: readonly Lease[]): Promise<void> {
    await Promise.all(leases.map((lease) => this.#releaseOne(lease)))
  }

  async #acquireOne(name: string, tokenBase: bigint): Promise<Lease | undefined> {
    const { client, clock, holder, ttlMs } = this.#options
    const deadline = localDeadline(clock, ttlMs)
    const keys = await this.#read(name)
    if (keys.holder === holder) {
      // For an expired lease, the request succeeds and the response has no TTL.
      const response = await client.call('lease/keepalive', { ID: keys.leaseId })
      const isRenewed = Number(fieldOf(response, 'TTL')) > 0
      return isRenewed ? { name, token: keys.token, deadline, isInherited: false } : undefined
    }
    if (keys.holder !== undefined) return undefined
    const token = (keys.token > tokenBase ? keys.token : tokenBase) + 1n
    // If the transaction fails, this etcd lease has no keys and simply expires.
    const granted = await client.call('lease/grant', { TTL: Math.ceil(ttlMs / 1_000) })
    const [holderKey, tokenKey] = this.#keysOf(name)
    const response = await client.call('kv/txn', {
      compare: [
        { key: holderKey, target: 'CREATE', create_revision: 0 },
        { key: tokenKey, target: 'MOD', mod_revision: keys.tokenRevision },
      ],
      success: [
        { request_put: { key: holderKey, value: encode(holder), lease: fieldOf(granted, 'ID') } },
        { request_put: { key: tokenKey, value: encode(String(token)) } },
      ],
    })
    if (fieldOf(response, 'succeeded') !== true) return undefined
    return { name, token, deadline, isInherited: !keys.isReleased }
  }

  async #releaseOne({ name, token }: Lease): Promise<void> {
    const { client, holder } = this.#options
    const [holderKey, tokenKey] = this.#keysOf(name)
    await client.call('kv/txn', {
      compare: [
        { key: holderKey, target: 'VALUE', value: encode(holder) },
        { key: tokenKey, target: 'VALUE', value: encode(String(token)) },
      ],
      success: [
        { request_delete_range: { key: holderKey } },
        { request_put: { key: tokenKey, value: encode(`${token} released`) } },
      ],
    })
  }

  async #read(name: string): Promise<Keys> {
    const response = await this.#options.client.call('kv/txn', {
      success: this.#keysOf(name).map((key) => ({ request_range: { key } })),
    })
    const read = (index: number, field: string): unknown =>
      fieldOf(response, 'responses', index, 'response_range', 'kvs', 0, field)
    const stored = decode(read(1, 'value')) ?? '0 released'
    const [, token, released] = /^(\d{1,19})( released)?$/.exec(stored) ?? []
    if (token === undefined) {
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: `the etcd key ${this.#options.prefix}/${name}/token does not contain a fencing token`,
        fix: 'Choose a prefix that no other application uses.',
      })
    }
    return {
      holder: decode(read(0, 'value')),
      leaseId: read(0, 'lease'),
      token: BigInt(token),
      tokenRevision: read(1, 'mod_revision') ?? 0,
      isReleased: released !== undefined,
    }
  }

  #keysOf(name: string): readonly [holder: string, token: string] {
    const path = `${this.#options.prefix}/${name}`
    return [encode(`${path}/holder`), encode(`${path}/token`)]
  }
}

function encode(text: string): string {
  return Buffer.from(text).toString('base64')
}

function decode(base64: unknown): string | undefined {
  return typeof base64 === 'string' ? Buffer.from(base64, 'base64').toString() : undefined
}

/** A restore from a dump changes a database's identity, and looks like a copy for staging, so it needs an operator. */
async function claimKey(client: EtcdClient, path: string, identity: string): Promise<void> {
  const key = encode(path)
  const response = await client.call('kv/txn', {
    compare: [{ key, target: 'CREATE', create_revision: 0 }],
    success: [{ request_put: { key, value: encode(identity) } }],
    failure: [{ request_range: { key } }],
  })
  const recorded = decode(fieldOf(response, 'responses', 0, 'response_range', 'kvs', 0, 'value'))
  if (recorded === undefined || recorded === identity) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      `the etcd key ${path} belongs to a deployment with another database, ` +
      'so only one of the two would have a leader',
    fix:
      'Give this deployment its own HOLDFAST_ETCD_PREFIX or `prefix`. If this database replaces the other one, ' +
      `as after a restore or a move, stop the old instances, and run \`etcdctl del '${path}'\`.`,
  })
}

/** A renewal has time to try a second endpoint if the first one hangs. */
const TIMEOUT_RATIO = 0.2

/** Lets an etcd cluster grant the leases of leaders. */
export function etcdLeases({ endpoints, prefix = 'holdfast' }: EtcdOptions): ExternalLeases {
  return ({ world, ttlMs, scope }) => {
    const client = new EtcdClient(world, endpoints, ttlMs * TIMEOUT_RATIO)
    const shared = { client, clock: world.clock, prefix: [prefix, ...scope].join('/'), ttlMs }
    return {
      claim: (name, identity) => claimKey(client, `${shared.prefix}/${name}/database`, identity),
      storeFor: (holder) => new EtcdLeaseStore({ ...shared, holder }),
    }
  }
}
