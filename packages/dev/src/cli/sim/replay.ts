/**
 * `holdfast replay SEED`, or the token of a shrunk one: the same world again, step by step.
 */
import { openPgliteMemory } from '../../pglite/index.ts'
import { onFatalStall, readToken, simulate } from '../../sim/index.ts'
import { printOfCode } from './source-hash.ts'
import { loadSubject } from './load-target.ts'
import { paint, print, printJson, reportFailure } from 'holdfast/internal'
import { withVersion } from '../project/revision.ts'
import { wholeNumber } from '../parse-integer.ts'

interface ReplayOptions {
  readonly json?: boolean
  /** `git:REV`: the version that took part, for a seed that `sim --with` found. */
  readonly with?: string
}

/** Exits with 1 if the seed violates anything. */
export async function replay(
  seedOrToken: string,
  path: string,
  options: ReplayOptions,
): Promise<void> {
  onFatalStall((error) => reportFailure(error, options.json === true))
  if (options.with === undefined) return replayed(seedOrToken, path, options)
  return withVersion(path, options.with, async (older) =>
    replayed(seedOrToken, path, options, older),
  )
}

async function replayed(
  seedOrToken: string,
  path: string,
  options: ReplayOptions,
  olderPath?: string,
): Promise<void> {
  const { system, scenario, folder } = await loadSubject(path, olderPath)
  await sayIfOtherCode(readToken(seedOrToken)?.code, folder)
  const what = { ...scenario, ...whatToRun(seedOrToken), keepTrace: true }
  const result = await simulate(system, { ...what, postgres: openPgliteMemory })
  if (result.violations.length > 0) process.exitCode = 1
  if (options.json) return printJson(result)
  for (const line of result.trace ?? []) print(line)
  for (const each of result.violations) print(`${paint('red', '✗')} ${each.check}  ${each.detail}`)
  print(result.violations.length === 0 ? paint('green', 'no violation') : paint('red', 'violated'))
}

/** A failure of other code may be mended here, or be another one. */
async function sayIfOtherCode(code: string | undefined, folder: string): Promise<void> {
  if (code === undefined) return
  const here = await printOfCode(folder)
  if (here === code) return
  const says = `the token is of other code: of ${code}, and the sources in ${folder} are ${here}; what failed then may not fail now`
  print(`${paint('yellow', '!', process.stderr)} ${says}`, process.stderr)
}

/** The simulation options that a seed or a token stands for. */
export function whatToRun(seedOrToken: string): {
  readonly seeds: readonly number[]
  readonly onlyFaults?: readonly string[]
  readonly plan?: readonly string[]
  readonly onlyClients?: readonly number[]
  readonly operationsMax?: number
} {
  const repro = readToken(seedOrToken)
  if (repro === undefined) return { seeds: [wholeNumber('SEED', seedOrToken, 2 ** 32)] }
  const { seed, onlyFaults, plan, onlyClients, operationsMax } = repro
  return {
    seeds: [seed],
    onlyFaults,
    ...(plan === undefined ? {} : { plan }),
    ...(onlyClients === undefined ? {} : { onlyClients }),
    ...(operationsMax === undefined ? {} : { operationsMax }),
  }
}
