/**
 * The two hashes that an inbox row stores instead of its scope and key, which keeps the row and its
 * index entry small. The SQL functions `hf.inbox_id` and `hf.inbox_kind` compute the same values.
 */
import { hash } from 'node:crypto'

/**
 * Who chose a key, if it was neither the caller nor the contract. Such a key has the same scope for
 * every principal.
 *
 * - `generated`: Holdfast, for work that can be repeated or compensated much later, such as a workflow.
 * - `transient`: Holdfast, for the attempts of one call. Nothing can send it after the call's deadline.
 * - `webhook`: the sender of a webhook.
 */
export type KeyOrigin = (typeof KEY_ORIGINS)[number]

/** All values of `KeyOrigin`. */
export const KEY_ORIGINS = ['generated', 'transient', 'webhook'] as const

/** Matches the timestamp of a version 7 UUID, which event IDs and random keys are. */
const UUID_TIMESTAMP = /^([0-9a-f]{8})-([0-9a-f]{4})-7/

/**
 * Returns the primary key of a row as 32 hexadecimal digits. A timestamp in the key is kept, so
 * that new rows share a few index pages. At least 80 bits are from a SHA-256.
 */
export function inboxId(scope: string, key: string): string {
  const prefix = UUID_TIMESTAMP.exec(key)?.slice(1).join('') ?? ''
  return prefix + hash('sha256', `${scope}\0${key}`).slice(prefix.length, 32)
}

/** Its size is bounded by the declared commands. */
const kinds = new Map<string, number>()

/**
 * Returns the kind of the rows in a scope. It depends on the command, but not on the caller or the
 * principal. If two commands had the same kind, their keys would get the longer retention.
 */
export function inboxKind(scope: string, origin?: KeyOrigin): number {
  const command = scope.split(':', scope.startsWith('call:') ? 2 : 1).join(':')
  const name = origin === undefined ? command : `${command}:${origin}`
  return kinds.getOrInsertComputed(name, () => hash('sha256', name, 'buffer').readInt32BE())
}

/** The inbox scope of the keys that `runOnce` stores. The scopes of routes begin with it, and share its retention. */
export const ONCE_SCOPE = 'once'
