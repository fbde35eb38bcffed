/**
 * Keeps the garbage collector from deciding whether a request's signal aborts.
 *
 * A `Request` follows the signal that it was given through a weak reference. A handler that only waits
 * for that abort is therefore unreachable, and never continues if a collection happens first.
 */
import { currentExecutionContext, type ExecutionContext } from '../../kernel/current-process.ts'
import type { Patch } from './patch.ts'

/** The requests whose signals a process has read. They are freed with the process. */
const retained = new WeakMap<ExecutionContext, Set<Request>>()

/** Returns the patch of `Request.prototype.signal`. */
export function requestSignalPatch(): Patch {
  const original = Object.getOwnPropertyDescriptor(Request.prototype, 'signal')
  function get(this: Request): unknown {
    const actor = currentExecutionContext()
    if (actor !== undefined) retained.set(actor, (retained.get(actor) ?? new Set()).add(this))
    return original?.get?.call(this)
  }
  return { target: Request.prototype, key: 'signal', get }
}
