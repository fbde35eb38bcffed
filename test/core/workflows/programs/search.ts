/**
 * Generates and runs batches of programs, and shrinks the first failure.
 */
import { inspect } from 'node:util'
import { startSharedServer } from '../../../support/database-server.ts'
import { runBatch } from './batch.ts'
import { type Batch, generateBatch } from './generator.ts'
import { printViolation } from './print.ts'
import { openRealPlatform } from './real-platform.ts'
import { shrink } from './shrink.ts'
import { openSimulatedPlatform } from './simulated-platform.ts'

const BATCH_SIZE = 80

/** Each batch takes the next seed. */
export interface SearchOptions {
  readonly runs: number
  readonly seed: number
  readonly isReal: boolean
  /** Reports every violation as it is, and throws at the end, instead of shrinking the first one. */
  readonly keepsGoing?: boolean
  readonly log: (text: string) => void
}

/** Returns the number of programs in each situation. @throws the report of a broken rule */
export async function searchPrograms({
  runs,
  seed,
  isReal,
  keepsGoing = false,
  log,
}: SearchOptions): Promise<Map<string, number>> {
  await using stack = new AsyncDisposableStack()
  // Statistics would change plans, and with them the order of rows, at unrepeatable moments.
  const server = stack.adopt(await startSharedServer(['autovacuum=off', 'jit=off']), (each) =>
    each.stop(),
  )
  let databases = 0
  const run = async (batch: Batch) => {
    await server.dropDatabases()
    const url = await server.createDatabase(`programs_${(databases += 1)}`)
    await using platform = await (isReal
      ? openRealPlatform(url)
      : openSimulatedPlatform(url, batch.seed))
    return await runBatch(platform, batch, !isReal)
  }
  const counts = new Map<string, number>()
  const brokenSeeds: number[] = []
  for (let done = 0; done < runs; done += BATCH_SIZE) {
    const size = Math.min(BATCH_SIZE, runs - done)
    const batch = await generateBatch(seed + done / BATCH_SIZE, size)
    const command =
      `npm run test:extended -- workflow-programs --seed ${batch.seed} ` +
      `--runs ${size}${isReal ? ' --real' : ''}`
    const result = await run(batch).catch((cause: unknown) => {
      const error = new Error(`The batch has failed. To repeat it: ${command}`, { cause })
      if (!keepsGoing) throw error
      log(inspect(error))
      brokenSeeds.push(batch.seed)
      return undefined
    })
    if (result === undefined) continue
    const { violations, coverage } = result
    for (const each of coverage) counts.set(each, (counts.get(each) ?? 0) + 1)
    log(`Seed ${batch.seed}: ${batch.programs.length} programs, ${violations.length} violations`)
    const [first] = violations.toSorted(
      (one, other) => one.ledger.lines.length - other.ledger.lines.length,
    )
    if (first === undefined) continue
    if (keepsGoing) {
      for (const each of violations) log(`${printViolation(each)}To repeat it: ${command}\n`)
      brokenSeeds.push(batch.seed)
      continue
    }
    for (const { rule, detail } of violations) log(`Broken rule: ${rule}. ${detail}`)
    const { violation, faults } = isReal
      ? { violation: first, ...batch }
      : await shrink(first, batch, run)
    throw new Error(
      `${printViolation(violation)}\nFaults: ${JSON.stringify(faults)}\nTo repeat it: ${command}`,
    )
  }
  if (brokenSeeds.length > 0) throw new Error(`These seeds have failed: ${brokenSeeds.join(', ')}`)
  return counts
}
