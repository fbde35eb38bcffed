/**
 * Runs the systems without injected bugs. Any failure is a false positive.
 */
import { fileURLToPath } from 'node:url'
import { openPgliteMemory } from '../../packages/dev/src/pglite/index.ts'
import { simulateEach } from '../../packages/dev/src/sim/index.ts'
import { loadTarget } from '../../packages/dev/src/cli/sim/load-target.ts'
import { bugs } from './bugs.ts'

/** Runs each system without its bugs and prints any violations. */
export async function runBaseline(only: readonly string[], seeds: number): Promise<void> {
  const folders = new Set(bugs.map(({ folder }) => folder))
  for (const folder of only.length === 0 ? folders : only) {
    const path = fileURLToPath(new URL(`../../${folder}`, import.meta.url))
    const failed = await collectFailures(path, seeds)
    if (failed.length > 0) process.exitCode = 1
    console.log(`${failed.length === 0 ? '✓' : '✗'} ${folder}  ${seeds} seeds`)
    for (const each of failed) console.log(`    ${each}`)
  }
}

async function collectFailures(path: string, seeds: number): Promise<readonly string[]> {
  const { system, scenario } = await loadTarget(path)
  const failed: string[] = []
  for (let seed = 1; seed <= seeds; seed += 1) {
    const [result] = await simulateEach(system, {
      ...scenario,
      seeds: [seed],
      postgres: openPgliteMemory,
    })
    for (const { check, detail } of result?.violations ?? [])
      failed.push(`seed ${seed}: ${check}: ${detail}`)
  }
  return failed
}
