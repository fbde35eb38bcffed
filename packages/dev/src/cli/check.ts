/**
 * Implements `holdfast check`, which checks a recorded history from Holdfast or any other system.
 *
 * Exit codes: 0 if the history is linearizable; 1 if it is not; 2 if the result is unknown, because
 * a search limit was reached or no operation completed; 3 if the file cannot be read or is not a
 * valid history.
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
import { parseInteger } from './parse-integer.ts'

interface CheckOptions {
  readonly format: string
  readonly json?: boolean
  readonly steps?: string
  readonly megabytes?: string
}

/** Checks the history in `file` for linearizability, prints the result, and sets the exit code. */
export async function checkLinearizability(file: string, options: CheckOptions): Promise<void> {
  const format = parseFormat(options.format)
  const limits = parseLimits(options)
  const history = readHistory(await readText(file), format)
  const result = hasCompletions(history) ? checkHistory(history, limits) : incompleteResult(history)
  process.exitCode = { linearizable: 0, 'not linearizable': 1, unknown: 2 }[result.verdict]
  if (options.json) printJson(result)
  else printResult(result)
}

function hasCompletions({ history }: ModelledHistory): boolean {
  return history.some(({ completion }) => completion !== undefined)
}

/**
 * The result for a history without completed operations. It is trivially linearizable, but the
 * recording probably failed.
 */
interface IncompleteResult {
  readonly verdict: 'unknown'
  readonly reason: string
  readonly operations: number
  readonly steps: 0
}

function incompleteResult({ history: { length } }: ModelledHistory): IncompleteResult {
  const reason =
    length === 0 ? 'the history has no operations' : 'no operation in the history completed'
  return { verdict: 'unknown', reason, operations: length, steps: 0 }
}

function printResult(result: Linearizability | IncompleteResult): void {
  const { verdict, operations, steps } = result
  const color = { linearizable: 'green', 'not linearizable': 'red', unknown: 'yellow' } as const
  // The verdict is alone on the first line, so that a script can read it without --json.
  print(paint(color[verdict], verdict))
  print(`  ${paint('dim', `${operations} operations, ${steps} steps`)}`)
  if (verdict === 'not linearizable')
    for (const line of describeCounterexample(result.part)) print(`  ${line}`)
  if (verdict === 'unknown') {
    print(`  ${result.reason}`)
    if ('bound' in result)
      print(`  raise the limit with ${result.bound === 'steps' ? '--steps' : '--megabytes'}`)
  }
}

function parseFormat(name: string): HistoryFormat {
  const format = historyFormats.find((each) => each === name)
  if (format !== undefined) return format
  throw new HoldfastError('HF_USAGE', {
    detail: `--format must be one of ${historyFormats.join(', ')}, not '${name}'`,
  })
}

function parseLimits({ steps, megabytes }: CheckOptions): Limits {
  return {
    ...(steps === undefined ? {} : { stepsMax: parseInteger('--steps', steps, 1e12) }),
    ...(megabytes === undefined
      ? {}
      : { bytesMax: parseInteger('--megabytes', megabytes, 65_536) * 1_024 * 1_024 }),
  }
}

async function readText(file: string): Promise<string> {
  const bytes = await readFile(file).catch((cause: unknown) => {
    throw new HoldfastError('HF_HISTORY_INVALID', {
      detail: `${file} cannot be read`,
      fix: 'Check that the file exists and that you have permission to read it.',
      cause,
    })
  })
  try {
    // Lenient decoding turns all invalid bytes into U+FFFD, which would make different values
    // compare equal.
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes)
  } catch (cause) {
    throw new HoldfastError('HF_HISTORY_INVALID', {
      detail: `${file} is not valid UTF-8`,
      cause,
    })
  }
}
