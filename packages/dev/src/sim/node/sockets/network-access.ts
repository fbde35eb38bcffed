/**
 * Reports each use of Node's networking to a listener, which can then detect a request that is sent
 * inside a handler's transaction. It also keeps the stack of each request until the request is routed.
 */
import type { ExecutionContext } from '../../kernel/current-process.ts'
import { captureStack } from '../../kernel/stack.ts'

/** Only the sweep takes stacks, so the oldest ones are dropped. */
const STACKS_MAX = 64

const stacks = new WeakMap<ExecutionContext, { readonly path: string; readonly stack: Error }[]>()
const listeners = new WeakMap<ExecutionContext, (urlOrHost: string) => void>()

/** Sets the listener of a process. It runs in the async context of the code that sends a request. */
export function onNetworkAccess(
  context: ExecutionContext,
  listener: (urlOrHost: string) => void,
): void {
  listeners.set(context, listener)
}

/**
 * Calls the listener of `context`, if it has one. Call it before a request for `path` is sent, or a socket is
 * opened.
 */
export function reportNetworkAccess(
  context: ExecutionContext,
  urlOrHost: string,
  path?: string,
): void {
  if (path !== undefined) {
    const earlier = stacks.get(context)?.slice(-STACKS_MAX) ?? []
    stacks.set(context, [...earlier, { path, stack: captureStack() }])
  }
  listeners.get(context)?.(urlOrHost)
}

/** Returns the stack of the oldest request for this path whose stack has not been taken yet. */
export function takeRequestStack(context: ExecutionContext, path: string): Error | undefined {
  const own = stacks.get(context) ?? []
  const index = own.findIndex((each) => each.path === path)
  return index < 0 ? undefined : own.splice(index, 1)[0]?.stack
}
