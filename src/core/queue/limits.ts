/**
 * The limits of a queue, as they apply on one database. `core/queue/claim.sql` enforces those that instances share.
 */
import { hash } from 'node:crypto'
import { HoldfastError } from '../base/errors/error.ts'
import type { QueueLimits, Rate } from '../model/work-queue.ts'
import type { Keyed, QueueDefinition } from './kind.ts'

const SLOTS_DEFAULT = { perName: 20, perWorker: 100 }

/** An account gets three quarters of the slots, which are then whole batches. */
const BATCHES_DEFAULT = 4

/** The limits of a queue on one database. `Infinity` means none. */
export interface Limits {
  readonly name: string
  /** `concurrency.perInstance`. */
  readonly slots: number
  /** The most items that may run on all instances together. */
  readonly running: number
  readonly runningPerKey: number
  /** The scope of the rate, if it is a quota. It has a space, so it is the name of no queue. */
  readonly quota: string | undefined
  /** The most items that may start in one window of the rate. */
  readonly starts: number
  readonly startsPerKey: number
  /** The failures in a row that open a key's circuit breaker. */
  readonly failuresPerKey: number
}

/** Returns one shard's part of the limits. @throws HF_CONFIG_INVALID if that would be nothing. */
export function limitsOf(
  { name, concurrency, rate, breaker, batch }: QueueLimits & { readonly name: string },
  shards: number,
): Limits {
  const divide = (option: string, max = Infinity): number => {
    if (max >= shards) return Math.floor(max / shards)
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `'${name}' has a ${option}.max of ${max}, which ${shards} shards cannot divide`,
      fix: `Raise it to ${shards}, use maxPerKey, or move the work to an unsharded service.`,
    })
  }
  return {
    name,
    slots: concurrency.perInstance ?? Math.max(SLOTS_DEFAULT.perName, batchSlots(batch) ?? 0),
    running: divide('concurrency', concurrency.max),
    runningPerKey: concurrency.maxPerKey ?? Infinity,
    quota: quotaScopeOf(rate),
    starts: divide('rate', rate?.max),
    startsPerKey: rate?.maxPerKey ?? Infinity,
    failuresPerKey: breaker?.failures ?? Infinity,
  }
}

/** Returns the slots that the batches of a queue need, if it has any. */
export function batchSlots(batch: QueueLimits['batch']): number | undefined {
  return batch && BATCHES_DEFAULT * batch.maxSize
}

/** Returns the default size of a worker, which has additional room for each declared `perInstance` or batch. */
export function defaultSlots(declared: readonly number[]): number {
  return declared.reduce((total, each) => total + each, SLOTS_DEFAULT.perWorker)
}

/** True if the end of an item can let another one with its key start. */
export function waitsForEnds({ runningPerKey, failuresPerKey }: Limits): boolean {
  return Math.min(runningPerKey, failuresPerKey) < Infinity
}

/** True if instances have to agree on a claim. */
export function isShared(limits: Limits): boolean {
  return (
    waitsForEnds(limits) || Math.min(limits.running, limits.starts, limits.startsPerKey) < Infinity
  )
}

/** Names what a limit per key counts: a tenant's key, or else an account. The scope of all keys is the name. */
export function scopeOf(name: string, { account, tenant, key }: Keyed): string {
  return JSON.stringify([name, key === '' ? account : tenant, key])
}

/** Returns the scope in which all starts under a quota are counted, or `undefined` if the rate is not a quota. */
export function quotaScopeOf(rate: Rate | undefined): string | undefined {
  return rate?.quota && `quota ${rate.quota}`
}

/** Names what a rate per key counts. It mirrors `hf.rate_scope_of`. */
export function rateScopeOf(name: string, quota: string | undefined, item: Keyed): string {
  if (quota === undefined) return scopeOf(name, item)
  return `${quota} ${hash('sha256', scopeOf(quota, item), 'base64')}`
}

/** `scopeOf` for a row. */
export const SCOPE_SQL = 'hf.scope_of(name, account, tenant, key)'

/** True if an account that runs `running` items may have one of `free` slots. It mirrors `hf.account_room`. */
export function hasAccountRoom(running: number, free: number): boolean {
  return free > 0 && (running === 0 || 3 * free - running >= 4)
}

/** Returns the parameter `thresholds`: the failures that open a circuit breaker, by name. */
export const breakerThresholds = (queues: Queues): string =>
  JSON.stringify(Object.fromEntries(queues.map(({ name, breaker }) => [name, breaker?.failures])))

/** Returns the SQL for the end of the cooldown of an item's key. It is null unless the breaker is open. */
export const cooldownEndSql = (table: string, thresholds: string): string =>
  `(
  select retry_at
  from hf.${table}_breaker
  where scope = ${SCOPE_SQL}
    and failures >= (${thresholds}::text::jsonb ->> name)::int
)`

/** The declared queues, as far as their circuit breakers are concerned. */
export type Queues = readonly Pick<QueueDefinition, 'name' | 'breaker'>[]
