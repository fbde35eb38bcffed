/**
 * Parses key-value store logs with one EDN map per line, the format of Porcupine's test data:
 * `{:process 9, :type :invoke, :f :append, :key "0", :value "x 9 0 y"}`.
 *
 * The types are `:invoke`, `:ok`, `:fail` (no effect) and `:info` (unknown outcome). The operations
 * are `:get`, `:put` and `:append`. An operation that is still pending at the end of the log has an
 * unknown outcome.
 */
import type { KvInput, KvOutput } from '../../support/histories/kv.ts'
import type { History } from '../../support/histories/history.ts'
import { type LogLine, HistoryBuilder } from './pairing.ts'

const STRING_PATTERN = String.raw`"(?:[^"\\]|\\.)*"`
const EVENT_PATTERN = new RegExp(
  String.raw`^\{:process (\d+), :type :(invoke|ok|fail|info), :f :(get|put|append), :key (${STRING_PATTERN}), :value (${STRING_PATTERN}|nil)\}\s*$`,
)

interface LogEvent extends LogLine {
  readonly f: KvInput['f']
  readonly type: string
  readonly key: string
  readonly value: string | null
}

/** Parses a key-value log. @throws RangeError with the line number. */
export function readKv(text: string): History<KvInput, KvOutput> {
  const builder = new HistoryBuilder<KvInput, KvOutput>()
  for (const [index, line] of text.trimEnd().split('\n').entries()) {
    if (line.trim() !== '') applyEvent(builder, parseEvent(line, index + 1))
  }
  return builder.history()
}

function parseEvent(line: string, number: number): LogEvent {
  const [, process, type, f, key, value] = EVENT_PATTERN.exec(line) ?? []
  if (process === undefined || type === undefined || !isOperation(f))
    throw new RangeError(
      `line ${number} is not a valid event; expected '{:process 1, :type :ok, :f :get, :key "x", :value ""}' or similar, but found: ${line.slice(0, 80)}`,
    )
  return {
    number,
    process,
    type,
    f,
    key: parseString(key, number) ?? '',
    value: parseString(value, number),
  }
}

function isOperation(f: string | undefined): f is KvInput['f'] {
  return f === 'get' || f === 'put' || f === 'append'
}

/** EDN strings match JSON strings, except for a few escapes that these logs do not use. */
function parseString(text: string | undefined, number: number): string | null {
  if (text === undefined || text === 'nil') return null
  try {
    return String(JSON.parse(text))
  } catch (cause) {
    throw new RangeError(
      `line ${number}: ${text.slice(0, 40)} is not a valid string: ${String(cause)}`,
      { cause },
    )
  }
}

function applyEvent(builder: HistoryBuilder<KvInput, KvOutput>, event: LogEvent): void {
  if (event.type === 'fail') return builder.discard(event)
  if (event.type === 'info') return builder.markUnknown(event)
  if (event.type === 'invoke') return builder.invoke(event, parseInput(event))
  const input = builder.pendingInput(event)
  if (input !== undefined && input.key !== event.key)
    throw new RangeError(
      `line ${event.number}: process ${event.process} completes an operation on key '${event.key}', but invoked it on '${input.key}'`,
    )
  if (event.f === 'get' && event.value === null)
    throw new RangeError(`line ${event.number}: a get must return a string, not nil`)
  builder.complete(event, event.f === 'get' ? event.value : null)
}

function parseInput({ number, f, key, value }: LogEvent): KvInput {
  if (f === 'get') return { f, key }
  if (value === null) throw new RangeError(`line ${number}: ${f} requires a string, not nil`)
  return { f, key, value }
}
