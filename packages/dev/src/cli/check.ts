/**
 * `holdfast check`: judges the history of a run, ours or anybody's.
 *
 * Exit codes: 0 the history is good, 1 it is bad, 2 nobody knows, because a bound was hit or nothing was answered; 3 the
 * file cannot be read or is no history.
 */
import { readFile } from 'node:fs/promises'
import {
  checkHistory,
  describeCounterexample,
  historyFormats,
  type HistoryFormat,
  type Limits,
  type Linearizability,
  type ModelledHistory,
  readHistory,
} from '../check/index.ts'
import { HoldfastError, paint, print, printJson } from 'holdfast/internal'
import { wholeNumber } from './parse-integer.ts'

interface CheckOptions {
  readonly format: string
  readonly json?: boolean
  readonly steps?: string
  readonly megabytes?: string
}

/**
 * Exits with 0 if the history is linearizable, with 1 if it is not, with 2 if nobody knows: a bound was
 * hit, or there is no answer that could be wrong.
 */
export async function checkLinearizability(file: string, options: CheckOptions): Promise<void> {
  const format = formatNamed(options.format)
  const limits = limitsOf(options)
  const history = readHistory(await textOf(file), format)
  const result = hasAnswers(history) ? checkHistory(history, limits) : unanswered(history)
  process.exitCode = { linearizable: 0, 'not linearizable': 1, unknown: 2 }[result.verdict]
  if (options.json) printJson(result)
  else report(result)
}

function hasAnswers({ history }: ModelledHistory): boolean {
  return history.some(({ answer }) => answer !== undefined)
}

/** What nobody answered is linearizable, but whoever recorded it has most likely recorded nothing. */
interface Unanswered {
  readonly verdict: 'unknown'
  readonly reason: string
  readonly operations: number
  readonly steps: 0
}

function unanswered({ history: { length } }: ModelledHistory): Unanswered {
  const reason = length === 0 ? 'there is no operation in it' : 'no operation in it was answered'
  return { verdict: 'unknown', reason, operations: length, steps: 0 }
}

function report(result: Linearizability | Unanswered): void {
  const { verdict, operations, steps } = result
  const colour = { linearizable: 'green', 'not linearizable': 'red', unknown: 'yellow' } as const
  // The verdict has the first line for itself, so that a script can read it without --json.
  print(paint(colour[verdict], verdict))
  print(`  ${paint('dim', `${operations} operations, ${steps} steps`)}`)
  if (verdict === 'not linearizable')
    for (const line of describeCounterexample(result.part)) print(`  ${line}`)
  if (verdict === 'unknown') {
    print(`  ${result.reason}`)
    if ('bound' in result)
      print(`  raise it with ${result.bound === 'steps' ? '--steps' : '--megabytes'}`)
  }
}

function formatNamed(name: string): HistoryFormat {
  const format = historyFormats.find((each) => each === name)
  if (format !== undefined) return format
  throw new HoldfastError('HF_USAGE', {
    detail: `--format must be one of ${historyFormats.join(', ')}, not '${name}'`,
  })
}

function limitsOf({ steps, megabytes }: CheckOptions): Limits {
  return {
    ...(steps === undefined ? {} : { stepsMax: wholeNumber('--steps', steps, 1e12) }),
    ...(megabytes === undefined
      ? {}
      : { bytesMax: wholeNumber('--megabytes', megabytes, 65_536) * 1_024 * 1_024 }),
  }
}

async function textOf(file: string): Promise<string> {
  const bytes = await readFile(file).catch((cause: unknown) => {
    throw new HoldfastError('HF_HISTORY_INVALID', {
      detail: `${file} cannot be read`,
      fix: 'Name a file that exists and that you may read.',
      cause,
    })
  })
  try {
    // What is no UTF-8 would all become one character, and different answers equal.
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes)
  } catch (cause) {
    throw new HoldfastError('HF_HISTORY_INVALID', {
      detail: `${file} is no text in UTF-8`,
      cause,
    })
  }
}
