/**
 * Runs the tests of the environments. They run at the same time, because each spends long waiting for a lease to expire.
 */
import { emptyProject } from '../project.ts'

const UNBUNDLED = ['es-modules', 'commonjs']
const BUNDLED = ['bundlers', 'nextjs']

/** Checks ES modules, and NestJS with CommonJS and Jest. */
export async function checkUnbundledEnvironments(): Promise<void> {
  await runTests(UNBUNDLED)
}

/** Checks Bun. */
export async function checkBun(): Promise<void> {
  await runTests(['bun'])
}

/** Checks esbuild, webpack and Next.js. */
export async function checkBundledEnvironments(): Promise<void> {
  await runTests(BUNDLED)
}

/** Checks the sweep under Vitest. */
export async function checkSweep(): Promise<void> {
  await runTests(['sweep-in-vitest'])
}

async function runTests(names: readonly string[]): Promise<void> {
  const files = names.map((name) => `'${import.meta.dirname}/${name}.test.ts'`).join(' ')
  console.log(await emptyProject().run(`node --test --test-concurrency=${names.length} ${files}`))
}
