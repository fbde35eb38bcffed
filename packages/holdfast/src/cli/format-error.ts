/**
 * What was thrown, for whoever wrote the code that threw it.
 *
 * A failure names what it means for the caller; what went wrong is below it, among its causes. A terminal
 * shows that one and the line of the user's that it came from; the log keeps all of them.
 */
import { inspect } from 'node:util'
import { escapeText, isHoldfastError } from '../errors/index.ts'
import { type Fact, placeOf } from '../telemetry/index.ts'

/** Causes that are looked at: a chain may lead back to its beginning. */
const CAUSES_MAX = 8

/** Longer messages are cut, in characters. */
const MESSAGE_MAX = 200

/** `TypeError: order is undefined (orders/service.ts:12)`. */
export function thrownText(error: unknown): string {
  const causes = causesOf(error)
  const telling =
    causes.find((each) => !isHoldfastError(each, 'HF_HANDLER_FAILED')) ?? causes.at(-1)
  const stacks = causes.toReversed().map((each) => (each instanceof Error ? each.stack : ''))
  const frames = stacks.join('\n').split('\n')
  const place = placeOf(frames.filter((each) => !each.includes('/node_modules/')).join('\n'))
  return escapeText(`${sentenceOf(telling)}${place === undefined ? '' : ` (${place})`}`)
}

/** A fact as JSON can hold it: with what was thrown, and its causes. */
export function factRecord(fact: Fact): object {
  return fact.fact === 'failed' ? { ...fact, error: thrownRecord(fact.error) } : fact
}

function thrownRecord(error: unknown, depth = 0): unknown {
  // Anything can be thrown, also what JSON cannot hold.
  if (!(error instanceof Error)) return typeof error === 'string' ? error : inspect(error)
  const { name, message, stack, cause } = error
  const below =
    cause === undefined || depth >= CAUSES_MAX ? {} : { cause: thrownRecord(cause, depth + 1) }
  return { name, message, stack, ...below }
}

/** The error, its cause, and so on. */
function causesOf(error: unknown): readonly unknown[] {
  const causes = [error]
  for (let next = error; next instanceof Error && causes.length < CAUSES_MAX;) {
    next = next.cause
    if (next !== undefined) causes.push(next)
  }
  return causes
}

function sentenceOf(error: unknown): string {
  const words = error instanceof Error ? error.message : String(error)
  const isNamed = error instanceof Error && !isHoldfastError(error) && error.name !== 'Error'
  const [line = ''] = `${isNamed ? `${error.name}: ` : ''}${words}`.split('\n', 1)
  return line.slice(0, MESSAGE_MAX)
}
