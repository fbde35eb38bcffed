/** The command-line options of the cluster test. */
import { randomInt } from 'node:crypto'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'

export const USAGE = `Usage: npm run test:extended -- cluster [options]

  --minutes N           inject faults for at least N minutes (default: 20)
  --failovers N         and until N failovers have happened (default: 10)
  --short               instead, inject one fault of each class, with two failovers
  --replication MODE    quorum (default), or async, which must lose writes
  --seed N              the seed of the fault schedule (default: random)
  --out DIRECTORY       where results and logs go (default: .holdfast/cluster)

Exit codes: 0 if every check passed, 1 if one failed, 2 if the test could not run.`

/** Validated options. */
export interface Options {
  readonly isShort: boolean
  readonly minutes: number
  readonly failovers: number
  readonly replication: 'quorum' | 'async'
  readonly seed: number
  readonly out: string
}

/** Parses the arguments. Throws if one is unknown or invalid. */
export function parseOptions(args: readonly string[]): Options {
  const text = { type: 'string' } as const
  const { values } = parseArgs({
    args: [...args],
    options: {
      short: { type: 'boolean' },
      minutes: text,
      failovers: text,
      replication: text,
      seed: text,
      out: text,
    },
  })
  const { short: isShort = false, replication = 'quorum' } = values
  if (replication !== 'quorum' && replication !== 'async')
    throw new Error(`--replication must be quorum or async, not '${replication}'.`)
  if (isShort && (values.minutes ?? values.failovers) !== undefined)
    throw new Error('--short cannot be combined with --minutes or --failovers.')
  return {
    isShort,
    minutes: isShort ? 0 : parseInteger('minutes', values.minutes ?? '20', 120),
    failovers: isShort ? 2 : parseInteger('failovers', values.failovers ?? '10', 100),
    replication,
    seed: parseInteger('seed', values.seed ?? String(randomInt(1_000_000)), 2 ** 32),
    out: resolve(values.out ?? '.holdfast/cluster'),
  }
}

/** The time after which no further fault is injected, even if failovers are missing. */
export function faultsMsMax({ minutes, failovers }: Options): number {
  return (Math.max(minutes, 2 * failovers) + 10) * 60_000
}

function parseInteger(name: string, text: string, max: number): number {
  if (/^\d+$/.test(text) && Number(text) <= max) return Number(text)
  throw new Error(`--${name} must be an integer from 0 to ${max}, not '${text}'.`)
}
