/**
 * Defines the tests that every entry of the compatibility table passes.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { loadGroup } from './entry.ts'
import type { EntryResult } from './run.ts'
import { NODE_FLAGS } from '../../support/node-options.ts'

const RUN = fileURLToPath(new URL('run.ts', import.meta.url))

/**
 * Test files share a process, and a package that another file has loaded may hold real timers. Each
 * group therefore runs in a new process, as it would under `holdfast sim`.
 */
async function runGroup(group: string): Promise<readonly EntryResult[]> {
  const args = [...NODE_FLAGS, RUN, group]
  const { stdout } = await promisify(execFile)(process.execPath, args)
  return stdout
    .trim()
    .split('\n')
    .map((line): EntryResult => JSON.parse(line))
}

/** Defines three tests for each entry in `groups/GROUP.ts`. */
export async function testGroup(group: string): Promise<void> {
  let results: Promise<readonly EntryResult[]> | undefined
  for (const { name, check } of await loadGroup(group)) {
    const getResult = async (): Promise<EntryResult> => {
      const result = (await (results ??= runGroup(group))).find((each) => each.name === name)
      assert.ok(result !== undefined, `${name} did not run`)
      return result
    }

    test(`${name}: the same seed gives the same trace`, async () => {
      const { hashes } = await getResult()

      assert.equal(hashes[1], hashes[0])
    })

    test(`${name}: the planted bug is found`, async () => {
      const { withBug } = await getResult()

      assert.ok(
        withBug.some((each) => each.check === check),
        `expected '${check}' to fail; got ${JSON.stringify(withBug)}`,
      )
    })

    test(`${name}: the same seeds pass without the bug`, async () => {
      const { withoutBug, hadFaults } = await getResult()

      assert.deepEqual(withoutBug, [])
      assert.ok(hadFaults.withoutBug || !hadFaults.withBug, 'only the bug was exposed to faults')
    })
  }
}
