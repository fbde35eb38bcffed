/**
 * Parses Jepsen register logs, with or without the logger's prefix. A line looks like `INFO
 * jepsen.util - 3 :invoke :cas [1 4]`.
 *
 * The columns are the process, the type (`:invoke`, `:ok`, `:fail` or `:info`), the operation, the
 * value and an optional error.
 *   - `:fail :cas [1 4]` is a completion that shows that the register did not hold 1.
 *   - Any other `:fail`, including one with an error, means that the operation had no effect.
 *   - `:info`, or reaching the end of the log, means that the outcome is unknown.
 * Lines from other loggers and from the nemesis are skipped. Any other line is rejected, because
 * silently dropping it could change the verdict.
 */
import type { History } from '../../support/histories/history.ts'
import { type LogLine, HistoryBuilder } from './pairing.ts'
import type { RegisterInput, RegisterOutput } from '../../support/histories/register.ts'

/**
 * Matches the prefix that old and new Jepsen versions write in `jepsen.log`. `history.txt` has no
 * prefix.
 */
const LOGGER_PREFIX = String.raw`(?:(?:\d{4}-\S+ \S+\s+)?INFO\s.*?\bjepsen\.util(?:\s+-|:)\s+)?`
const EVENT_PATTERN = new RegExp(
  String.raw`^${LOGGER_PREFIX}(\d+)\s+:(invoke|ok|fail|info)\s+:(\w+)\s+(\S.*)$`,
)
const NEMESIS_PATTERN = new RegExp(`^${LOGGER_PREFIX}:nemesis\\b`)
/** Matches a line from another logger. */
const OTHER_LOGGER_PATTERN =
  /^(?:\d{4}-\S+ \S+\s+)?(?:TRACE|DEBUG|INFO|WARN|ERROR)\s(?!.*\bjepsen\.util\b)/

/** Matches the expected value and the new value of a compare-and-set. */
const CAS_PATTERN = /^\[(-?\d+) (-?\d+)\]$/

interface LogEvent extends LogLine {
  readonly type: string
  readonly value: string
}

/** Parses a Jepsen log. @throws RangeError with the line number. */
export function readJepsenRegister(text: string): History<RegisterInput, RegisterOutput> {
  const builder = new HistoryBuilder<RegisterInput, RegisterOutput>()
  for (const [index, line] of text.trimEnd().split('\n').entries()) {
    const event = parseEvent(line.trimEnd(), index + 1)
    if (event !== undefined) applyEvent(builder, event)
  }
  return builder.history()
}

function parseEvent(line: string, number: number): LogEvent | undefined {
  const [, process, type, f, value] = EVENT_PATTERN.exec(line) ?? []
  if (process !== undefined && type !== undefined && f !== undefined && value !== undefined)
    return { number, process, type, f, value }
  if (line.trim() === '' || OTHER_LOGGER_PATTERN.test(line) || NEMESIS_PATTERN.test(line))
    return undefined
  throw new RangeError(
    `line ${number} is not a valid event; expected 'INFO  jepsen.util - 3 :invoke :read nil' or similar, but found: ${line.slice(0, 80)}`,
  )
}

function applyEvent(builder: HistoryBuilder<RegisterInput, RegisterOutput>, event: LogEvent): void {
  const isCasMismatch = event.type === 'fail' && event.f === 'cas' && CAS_PATTERN.test(event.value)
  if (event.type === 'invoke') builder.invoke(event, parseInput(event))
  else if (event.type === 'info') builder.markUnknown(event)
  else if (event.type === 'fail' && !isCasMismatch) builder.discard(event)
  else if (event.f === 'cas') builder.complete(event, !isCasMismatch)
  else builder.complete(event, event.f === 'read' ? parseValue(event) : null)
}

function parseInput(event: LogEvent): RegisterInput {
  if (event.f === 'read') return { f: 'read' }
  if (event.f === 'write') return { f: 'write', value: parseValue(event) }
  const [, expected, value] = CAS_PATTERN.exec(event.value) ?? []
  if (event.f === 'cas' && expected !== undefined)
    return {
      f: 'cas',
      expected: parseValue({ ...event, value: expected }),
      value: parseValue({ ...event, value: value ?? '' }),
    }
  throw new RangeError(
    `line ${event.number}: ':${event.f} ${event.value}' is not a supported operation; expected the form ':read nil', ':write 3' or ':cas [1 4]'`,
  )
}

function parseValue({ number, value }: LogEvent): number | null {
  if (value === 'nil') return null
  if (!/^-?\d+$/.test(value))
    throw new RangeError(`line ${number}: '${value}' must be an integer or nil`)
  if (Number.isSafeInteger(Number(value))) return Number(value)
  throw new RangeError(`line ${number}: ${value} exceeds 2^53 and would lose precision`)
}
