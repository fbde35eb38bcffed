/**
 * Runs generated programs (`claim-program.ts`), in which claims overlap with each other and with applications.
 *
 * - `TEST_SEEDS=7,12` runs only these seeds.
 * - `TEST_MINUTES=20` searches for that long, from `TEST_FIRST_SEED` or else from a random seed.
 *
 * Node's own runner shows the coverage of a search, and the statements at which it has held no claim:
 *
 *     TEST_MINUTES=20 node --conditions=holdfast-src --test test/conformance/work-queue/generated-claims.pg.test.ts
 */
import assert from 'node:assert/strict'
import { randomInt } from 'node:crypto'
import { test } from 'node:test'
import { byLevel } from '../../support/level.ts'
import { ClaimProgram, type Connections, FEATURES_SEED_MIN } from './claim-program.ts'
import { GatedDatabase } from './gated-database.ts'
import { MINUTE, range } from './rig.ts'

/** The seeds that have ever failed. What a seed does also depends on the statements of the queue's functions. */
const RECORDED_SEEDS: readonly number[] = [11, 19]

const SEEDS = process.env['TEST_SEEDS']?.split(',').map(Number)
const SEARCH_MS = Number(process.env['TEST_MINUTES'] ?? 0) * MINUTE

/** A search ends after this many failures. */
const FAILURES_MAX = 10

/** The part of the claim's statements at which the programs of a push must hold one. */
const COVERAGE_MIN = 0.7

function* listSeeds(): Generator<number> {
  if (SEEDS !== undefined) return yield* SEEDS
  if (SEARCH_MS === 0)
    return yield* new Set([
      ...RECORDED_SEEDS,
      ...range(byLevel({ push: 9, full: 200 })),
      ...range(14).map((index) => FEATURES_SEED_MIN + 2 * index + 1),
    ])
  const endMs = performance.now() + SEARCH_MS
  let seed = Number(process.env['TEST_FIRST_SEED'] ?? randomInt(2 ** 30))
  while (performance.now() < endMs) yield seed++
}

async function connect(db: GatedDatabase): Promise<Connections> {
  return {
    db,
    workers: await Promise.all(range(3).map((n) => db.connectDatabase(`worker ${n}`))),
    applications: await Promise.all(range(2).map((n) => db.connectClient(`application ${n}`))),
  }
}

test('wherever a claim is held, each ready job stays reachable and starts once within the limits', async (context) => {
  const seeds = listSeeds()
  const statements = new Set<string>()
  const held = new Set<string | undefined>()
  let programs = 0

  /** Runs seeds until one fails, which leaves its database unusable. Returns false if none is left. */
  async function runUntilFailure(): Promise<boolean> {
    await using db = await GatedDatabase.open()
    const connections = await connect(db)
    for (const { label, isInClaim } of db.gates) if (isInClaim) statements.add(label)
    assert.ok(statements.size >= 100, `the claim has only ${statements.size} statements`)
    for (let seed = seeds.next(); seed.done !== true; seed = seeds.next()) {
      const program = new ClaimProgram(connections, seed.value)
      const errors = await program.run().then(
        () => [],
        (error: unknown) => [error],
      )
      programs += 1
      for (const number of program.heldAt) held.add(db.gates[number]?.label)
      if (errors.length === 0) continue
      await context.test(`seed ${seed.value}`, () => Promise.reject(errors[0]))
      return true
    }
    return false
  }
  for (const _ of range(FAILURES_MAX)) if (!(await runUntilFailure())) break

  const missed = statements.difference(held)
  const count = statements.size - missed.size
  const coverage = `${programs} programs have held a claim at ${count} of ${statements.size} statements`
  context.diagnostic(coverage)
  if (SEARCH_MS > 0) for (const label of missed) context.diagnostic(`Never held: ${label}`)
  if (SEEDS === undefined) assert.ok(count >= COVERAGE_MIN * statements.size, coverage)
})
