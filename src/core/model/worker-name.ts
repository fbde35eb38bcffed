/**
 * The name under which `startWorker` and `connect` work.
 */

/** It is stored as the owner of the tables, and begins the names of operations and overrides. */
export const WORKER = 'worker'

/** Names the worker or a service in a message. */
export function quoteOwner(name: string): string {
  return name === WORKER ? 'the worker' : `'${name}'`
}

/** Turns a name such as `worker#welcome` into the one that was declared. Those of services stay as they are. */
export function toDeclaredName(operation: string): string {
  return operation.replace(new RegExp(`^${WORKER}[#:@]`), '')
}
