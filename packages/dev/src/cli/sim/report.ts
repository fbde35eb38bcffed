/**
 * What `holdfast sim` prints for people: the numbers, the failure explained, and what was never tried.
 */
import { plural, paint, print } from 'holdfast/internal'
import type { SimulationResult, Struck, Violation } from '../../sim/index.ts'
import { replayOf, type Told } from './failure-report.ts'

/** Seeds that are named of one sentence. */
const LISTED_MAX = 6

/** Places that a fault never struck, listed. */
const UNTRIED_MAX = 6

/** Operations whose outcomes are listed. */
const OPERATIONS_MAX = 40

/** What was hunted, as the user named it. */
interface Named {
  readonly folder: string
  /** The version that took part: without it, a token runs another world. */
  readonly version: string | undefined
}

/** Prints what a hunt found. */
export function printHunt(result: SimulationResult): void {
  const { seeds, simulatedMs, wallMs, events, traceHash, violations, moments } = result
  const rate = (seeds / (wallMs / 1_000)).toFixed(1)
  const simulated = `${(simulatedMs / 1_000).toFixed(0)} simulated s in ${(wallMs / 1_000).toFixed(1)} s`
  print(`${seeds} seeds, ${simulated} (${rate} seeds/s), ${events} events, trace ${traceHash}`)
  if (moments !== undefined)
    print(`${paint('dim', 'moments')} ${moments.tried} of ${moments.all} tried`)
  printCoverage(result)
  const broken = Map.groupBy(violations, ({ check }) => check)
  for (const [check, all] of broken) print(brokenText(check, all))
}

/** Prints the violation that was explained, and in one line what came of it all. */
export function printVerdict(
  { seeds, violations }: SimulationResult,
  named: Named,
  told: Told | undefined,
): void {
  if (told !== undefined) printTold(told, named)
  const failed = new Set(violations.map(({ seed }) => seed)).size
  if (seeds === 0)
    print(paint('yellow', 'no seed was finished, which says nothing: take more time'))
  else if (violations.some(({ kind }) => kind === 'no-result'))
    print(paint('red', 'failed: the workload is missing results'))
  else if (failed === 0) print(paint('green', 'no violation'))
  else print(paint('red', `${plural(failed, 'seed')} failed`))
}

/** One sentence that was not true, in which seeds, and what was seen in the first. */
function brokenText(check: string, all: readonly Violation[]): string {
  if (all[0]?.kind === 'no-result') return `${paint('red', '✗')} ${check}  ${all[0].detail}`
  const seeds = [...new Set(all.map(({ seed }) => String(seed)))]
  const where = paint(
    'dim',
    `${plural(seeds.length, 'seed')}: ${seeds.slice(0, LISTED_MAX).join(', ')}${seeds.length > LISTED_MAX ? ', …' : ''}`,
  )
  return `${paint('red', '✗')} ${check}  ${where}  ${all[0]?.detail}`
}

function printTold(
  { violation, token, faults, isMinimal, story, file }: Told,
  { folder, version }: Named,
): void {
  const share = `${faults.length} of ${violation.faults.length} faults`
  const some = isMinimal ? `${share} needed` : `reproduces with ${share}, not fully shrunk`
  const needed = faults.length === 0 ? 'no fault needed' : some
  print(`\n${paint('red', 'FAIL')}  “${violation.check}”  seed ${violation.seed}  ${needed}`)
  for (const sentence of story) print(`  ${sentence}`)
  print(`  again    ${replayOf(token, { path: folder, version })}`)
  print(file === undefined ? '' : `  picture  ${file}\n`)
}

function printCoverage({
  coverage,
  unreached,
  whyNot,
  faultsFired,
  outcomes,
}: SimulationResult): void {
  printOutcomes(outcomes)
  print(`${paint('dim', 'faults')}  ${timesText(Object.entries(faultsFired)) || 'none fired'}`)
  const untried = coverage.flatMap(untriedOf)
  for (const line of untried.slice(0, UNTRIED_MAX)) print(`${paint('dim', 'untried')} ${line}`)
  const left = untried.length - UNTRIED_MAX
  if (left > 0)
    print(`${paint('dim', 'untried')} and so at ${plural(left, 'other place')} (--json has all)`)
  for (const sentence of unreached)
    print(`${paint('yellow', 'never true')}  ${sentence}  ${whyNot[sentence] ?? ''}`.trimEnd())
}

function timesText(counts: readonly (readonly [name: string, times: number])[]): string {
  return counts.map(([name, times]) => `${name} ${times}×`).join('  ')
}

function printOutcomes(outcomes: SimulationResult['outcomes']): void {
  const rows = Object.entries(outcomes).slice(0, OPERATIONS_MAX)
  const width = Math.max(...rows.map(([operation]) => operation.length))
  for (const [operation, counts] of rows) {
    const sorted = Object.entries(counts).toSorted(([, a], [, b]) => b - a)
    print(`${paint('dim', 'outcome')} ${operation.padEnd(width)}  ${timesText(sorted)}`)
  }
  const left = Object.keys(outcomes).length - rows.length
  if (left > 0)
    print(`${paint('dim', 'outcome')} and ${plural(left, 'more operation')} (--json has all)`)
}

/** `payments.charge: lost-answer`: the kinds of fault that never struck a place. */
function untriedOf({ place, faults }: Struck): readonly string[] {
  const kinds = Object.keys(faults)
  const spared = kinds.filter((kind) => faults[kind] === 0)
  if (spared.length === 0) return []
  return [`${place}: ${spared.length === kinds.length ? 'all kinds' : spared.join(', ')}`]
}
