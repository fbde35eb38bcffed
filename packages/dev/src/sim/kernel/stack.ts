/** Captures stacks, and finds the user's line in them. */
import { findUserLocation } from 'holdfast/internal'

/** A query builder can put many frames between the handler and the executor. */
const FRAMES_MAX = 40

/** Separates the frames that `findOwnLines` returns. */
export const CALLED_FROM = ', called from '

/**
 * The name of a frame's function or method. For a callback, V8 makes up a name such as `app.use.limit`, which
 * is left out.
 */
const FUNCTION_NAME = /^\s*at (?:async )?(?:Object\.|Module\.)?((?:[A-Z][\w$]*\.)?[\w$#]+) [([]/

/** During `withLongStacks`, the stack that has created the promise whose reaction is running. */
let runningCause: Error | undefined

/** Captures the current stack. V8 formats it only if `stack` is read. */
export function captureStack(): Error {
  const limit = Error.stackTraceLimit
  Error.stackTraceLimit = FRAMES_MAX
  const captured = new Error('captured stack', runningCause && { cause: runningCause })
  Error.stackTraceLimit = limit
  return captured
}

/** Returns the first line of the user's code in these stacks, and never a line of a package. */
export function findOwnLine(errors: readonly Error[]): string | undefined {
  const frames = errors.flatMap(({ stack = '' }) => stack.split('\n'))
  return findUserLocation(frames.filter((frame) => !frame.includes('/node_modules/')).join('\n'))
}

/** Returns all frames of the user's code, innermost first, as in `src/bank.ts:3 in post, called from src/pay.ts:9`. */
export function findOwnLines(errors: readonly Error[]): string | undefined {
  const frames = errors.flatMap(listOwnFrames)
  for (const error of errors)
    for (let { cause } = error; cause instanceof Error; cause = cause.cause) {
      const [resumed, ...callers] = listOwnFrames(cause)
      if (resumed === undefined) continue
      if (frames.length === 0) frames.push(resumed)
      let index = frames.findIndex((frame) => frame === resumed || isSameFunction(frame, resumed))
      if (index < 0) break
      // V8 omits a caller that has returned a function's promise without awaiting it. A cause still has that caller.
      for (const caller of callers) {
        if (!frames.includes(caller)) frames.splice(index + 1, 0, caller)
        index = frames.indexOf(caller)
      }
    }
  return [...new Set(frames)].join(CALLED_FROM) || undefined
}

function isSameFunction(frame: string, other: string): boolean {
  return frame.includes(' in ') && frame.replace(/:\d+/, '') === other.replace(/:\d+/, '')
}

function listOwnFrames({ stack = '' }: Error): readonly string[] {
  return stack.split('\n').flatMap(formatOwnFrame)
}

function formatOwnFrame(frame: string): readonly string[] {
  const location = frame.includes('/node_modules/') ? undefined : findUserLocation(frame)
  const name = FUNCTION_NAME.exec(frame)?.[1]
  if (location === undefined) return []
  return [name === undefined ? location : `${location} in ${name}`]
}

/** Sets the `cause` of the stacks that are captured from now on. */
export function setRunningCause(cause: Error | undefined): void {
  runningCause = cause
}
