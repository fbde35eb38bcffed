/**
 * Reads the logs that Jepsen writes of a register: `INFO  jepsen.util - 3 :invoke :cas [1 4]`, with or
 * without what the logger puts before it.
 *
 * Columns: process, `:invoke`, `:ok`, `:fail` or `:info`, operation, value, and an error if there was one.
 *   - `:fail :cas [1 4]` is an answer, too: the register did not hold 1.
 *   - any other `:fail`, one with an error included, says that the operation did not happen;
 *   - `:info` says that nobody knows, and so does the end of the log.
 * Lines of other loggers and of the nemesis are skipped; anything else is refused, because a line
 * that is lost silently would change the verdict.
 */
import { type History, historyInvalid, isExact, linesOf } from './history.ts'
import { type LogLine, Pairing } from './pairing.ts'
import type { RegisterInput, RegisterOutput } from './register.ts'

/** What older and newer versions put before an event in `jepsen.log`; `history.txt` has nothing. */
const LOGGER = String.raw`(?:(?:\d{4}-\S+ \S+\s+)?INFO\s.*?\bjepsen\.util(?:\s+-|:)\s+)?`
const EVENT = new RegExp(String.raw`^${LOGGER}(\d+)\s+:(invoke|ok|fail|info)\s+:(\w+)\s+(\S.*)$`)
const NEMESIS = new RegExp(`^${LOGGER}:nemesis\\b`)
/** A line of another logger. */
const FOREIGN = /^(?:\d{4}-\S+ \S+\s+)?(?:TRACE|DEBUG|INFO|WARN|ERROR)\s(?!.*\bjepsen\.util\b)/

/** What is expected, and what is set. */
const SWAP = /^\[(-?\d+) (-?\d+)\]$/

interface LogEvent extends LogLine {
  readonly type: string
  readonly value: string
}

/** The operations of a Jepsen log. @throws HF_HISTORY_INVALID naming the line, effect 'none'. */
export function readJepsenRegister(text: string): History<RegisterInput, RegisterOutput> {
  const pairing = new Pairing<RegisterInput, RegisterOutput>()
  for (const [index, line] of linesOf(text).entries()) {
    const event = eventOf(line.trimEnd(), index + 1)
    if (event !== undefined) take(pairing, event)
  }
  return pairing.history()
}

function eventOf(line: string, number: number): LogEvent | undefined {
  const [, process, type, f, value] = EVENT.exec(line) ?? []
  if (process !== undefined && type !== undefined && f !== undefined && value !== undefined)
    return { number, process, type, f, value }
  if (line.trim() === '' || FOREIGN.test(line) || NEMESIS.test(line)) return undefined
  throw historyInvalid(
    `line ${number} is no event such as 'INFO  jepsen.util - 3 :invoke :read nil': ${line.slice(0, 80)}`,
  )
}

function take(pairing: Pairing<RegisterInput, RegisterOutput>, event: LogEvent): void {
  const isMissed = event.type === 'fail' && event.f === 'cas' && SWAP.test(event.value)
  if (event.type === 'invoke') pairing.ask(event, inputOf(event))
  else if (event.type === 'info') pairing.giveUp(event)
  else if (event.type === 'fail' && !isMissed) pairing.undo(event)
  else if (event.f === 'cas') pairing.answer(event, !isMissed)
  else pairing.answer(event, event.f === 'read' ? numberOf(event) : null)
}

function inputOf(event: LogEvent): RegisterInput {
  if (event.f === 'read') return { f: 'read' }
  if (event.f === 'write') return { f: 'write', value: numberOf(event) }
  const [, expected, value] = SWAP.exec(event.value) ?? []
  if (event.f === 'cas' && expected !== undefined)
    return {
      f: 'cas',
      expected: numberOf({ ...event, value: expected }),
      value: numberOf({ ...event, value: value ?? '' }),
    }
  throw historyInvalid(
    `line ${event.number}: ':${event.f} ${event.value}' is none of ':read nil', ':write 3' and ':cas [1 4]'`,
  )
}

function numberOf({ number, value }: LogEvent): number | null {
  if (value === 'nil') return null
  if (!/^-?\d+$/.test(value))
    throw historyInvalid(`line ${number}: '${value}' is neither a whole number nor nil`)
  if (isExact(Number(value))) return Number(value)
  throw historyInvalid(`line ${number}: ${value} is beyond 2^53, where numbers run together`)
}
