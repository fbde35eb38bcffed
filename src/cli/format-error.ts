/**
 * Formats a thrown error for the developer whose code threw it.
 *
 * The outermost error describes the effect on the caller, and the actual problem is among its
 * causes. The terminal shows that cause and the line of user code that it came from. The log
 * records the whole chain.
 */
import { inspect } from 'node:util'
import { escapeText } from '../core/base/errors/escape.ts'
import { isError } from '../core/base/errors/is-error.ts'
import { isHoldfastError } from '../core/base/errors/error.ts'
import type { TelemetryEvent } from '../core/telemetry/events.ts'
import { findUserLocation } from '../core/telemetry/source-location.ts'

/** The maximum number of causes to follow, because a chain can be circular. */
const CAUSES_MAX = 8

/** The maximum length of a message, in characters. A longer one is truncated. */
const MESSAGE_MAX = 200

/** Formats an error as one line, such as `TypeError: order is undefined (orders/service.ts:12)`. */
export function formatError(error: unknown): string {
  const causes = listCauses(error)
  const relevant =
    causes.find((each) => !isHoldfastError(each, 'HF_HANDLER_FAILED')) ?? causes.at(-1)
  const stacks = causes.toReversed().map((each) => (isError(each) ? each.stack : ''))
  const frames = stacks.join('\n').split('\n')
  const location = findUserLocation(
    frames.filter((each) => !each.includes('/node_modules/')).join('\n'),
  )
  return escapeText(`${formatMessage(relevant)}${location === undefined ? '' : ` (${location})`}`)
}

/** Converts a telemetry event to a JSON-serializable record, including any error and its causes. */
export function toLogRecord(event: TelemetryEvent): object {
  return event.type === 'error' ? { ...event, error: serializeError(event.error) } : event
}

function serializeError(error: unknown, depth = 0): unknown {
  // Any value can be thrown, including ones that JSON cannot represent.
  if (!isError(error)) return typeof error === 'string' ? error : inspect(error)
  const { name, message, stack, cause } = error
  const nested =
    cause === undefined || depth >= CAUSES_MAX ? {} : { cause: serializeError(cause, depth + 1) }
  return { name, message, stack, ...nested }
}

/** Returns the error followed by its chain of causes. */
function listCauses(error: unknown): readonly unknown[] {
  const causes = [error]
  for (let next = error; isError(next) && causes.length < CAUSES_MAX;) {
    next = next.cause
    if (next !== undefined) causes.push(next)
  }
  return causes
}

function formatMessage(error: unknown): string {
  const message = isError(error) ? error.message : String(error)
  const isNamed = isError(error) && !isHoldfastError(error) && error.name !== 'Error'
  const [line = ''] = `${isNamed ? `${error.name}: ` : ''}${message}`.split('\n', 1)
  return line.slice(0, MESSAGE_MAX)
}
