/**
 * Shrinks a failing program. The shrinker of fast-check tries one candidate at a time, and each would need a database
 * and workers. This one runs a batch of candidates at once, and can replace a statement by its contents.
 */
import type { BatchResult } from './batch.ts'
import type { Violation } from './checks.ts'
import type { Batch } from './generator.ts'
import { blocksOf, type Program } from './program.ts'

const ROUNDS_MAX = 30
const CANDIDATES_MAX = 48
const NONEMPTY = new Set(['cycles', 'runs', 'branches'])
const SIMPLEST: Readonly<Record<string, unknown>> = {
  via: 'step',
  way: 'command by ID',
  whenStuck: 'retry',
  whenEnded: 'nothing',
}

/** Yields the copies of a JSON value that have one simplification. */
function* simplify(value: unknown, key = ''): Generator {
  if (Array.isArray(value))
    for (const [index, item] of value.entries()) {
      if (value.length > 1 || !NONEMPTY.has(key)) yield value.toSpliced(index, 1)
      if (item.kind !== undefined)
        for (const block of item.runs?.[0].cycles ?? blocksOf(item))
          yield value.toSpliced(index, 1, ...block)
      for (const simpler of simplify(item)) yield value.with(index, simpler)
    }
  else if (typeof value === 'object' && value !== null)
    for (const [name, member] of Object.entries(value))
      for (const simpler of simplify(member, name)) yield { ...value, [name]: simpler }
  else if (value === true) yield false
  else if (value !== (SIMPLEST[key] ?? value)) yield SIMPLEST[key]
}

const bySize = (one: Program, other: Program): number =>
  JSON.stringify(one).length - JSON.stringify(other).length

/** Returns a violation of the same rule by the smallest program found, under the same faults or none. */
export async function shrink(
  first: Violation,
  batch: Batch,
  run: (batch: Batch) => Promise<BatchResult>,
) {
  let [violation, { faults }] = [first, batch]
  const attempt = async (programs: Program[], tried = faults): Promise<boolean> => {
    const { violations } = await run({ ...batch, programs, faults: tried })
    const [found] = violations
      .filter(({ rule }) => rule === first.rule)
      .toSorted((one, other) => bySize(one.ledger.program, other.ledger.program))
    if (found !== undefined) [violation, faults] = [found, tried]
    return found !== undefined
  }
  await attempt([first.ledger.program], {
    hasOldReleases: false,
    losesConnections: false,
    workers: [],
  })
  for (let round = 0; round < ROUNDS_MAX && !first.ledger.program.isJob; round += 1) {
    // Each simplification keeps the type.
    const candidates = ([...simplify(violation.ledger.program)] as Program[]).toSorted(bySize)
    if (!(await attempt(candidates.slice(0, CANDIDATES_MAX)))) break
  }
  return { violation, faults }
}
