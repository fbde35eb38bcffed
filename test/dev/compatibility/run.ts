/**
 * Simulates the entries of a group, and prints one line of JSON for each.
 *
 * Usage: node --conditions=holdfast-src test/dev/compatibility/run.ts GROUP [NAME...]
 */
import { system } from 'holdfast/services'
import { simulate, type SimulationResult } from 'holdfast-dev/sim'
import { isFull } from '../../support/level.ts'
import { type Entry, loadGroup } from './entry.ts'

/** What the simulations of one entry found. */
export interface EntryResult {
  readonly name: string
  /** The trace hashes of the first seed, before and after all other runs. */
  readonly hashes: readonly [string, string]
  readonly withBug: readonly Finding[]
  readonly withoutBug: readonly Finding[]
  /** Whether any fault fired. Some bugs are races that need none. */
  readonly hadFaults: { readonly withBug: boolean; readonly withoutBug: boolean }
  readonly wallMs: number
}

interface Finding {
  readonly seed: number
  readonly check: string
  readonly detail: string
}

const EMPTY_SYSTEM = system('compatibility', { services: [] })

function listFindings({ violations }: SimulationResult): readonly Finding[] {
  return violations.map(({ seed, check, detail }) => ({ seed, check, detail }))
}

function hadFault({ faultsFired }: SimulationResult): boolean {
  return Object.values(faultsFired).some((count) => count > 0)
}

async function runEntry(entry: Entry): Promise<EntryResult> {
  const run = async (hasBug: boolean, seeds: readonly number[]): Promise<SimulationResult> =>
    simulate(EMPTY_SYSTEM, { ...entry.scenario({ hasBug }), seeds })
  const [firstSeed] = entry.seeds
  const withBug: SimulationResult[] = []
  const first = await run(false, [firstSeed])
  const others: SimulationResult[] = []
  for (const seed of entry.seeds) {
    if (seed !== firstSeed) others.push(await run(false, [seed]))
    const result = await run(true, [seed])
    withBug.push(result)
    // A push stops at the first seed that finds the bug.
    if (!isFull && result.violations.some(({ check }) => check === entry.check)) break
  }
  const again = await run(false, [firstSeed])
  return {
    name: entry.name,
    hashes: [first.traceHash, again.traceHash],
    withBug: withBug.flatMap(listFindings),
    withoutBug: [first, ...others].flatMap(listFindings),
    hadFaults: { withBug: withBug.some(hadFault), withoutBug: [first, ...others].some(hadFault) },
    wallMs: Math.round([first, ...others, ...withBug, again].reduce((sum, r) => sum + r.wallMs, 0)),
  }
}

const [group = '', ...names] = process.argv.slice(2)
for (const entry of await loadGroup(group)) {
  if (names.length > 0 && !names.includes(entry.name)) continue
  console.log(JSON.stringify(await runEntry(entry)))
}
