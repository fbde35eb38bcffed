/** A process of the pool. It runs each file that `pool.ts` sends as one suite, so a file's hooks apply only to it. */
import { once } from 'node:events'
import { describe, test } from 'node:test'
import { pathToFileURL } from 'node:url'
// Because it is imported here, its `after` hook, which stops the shared databases, runs after the last file.
import { cleanUpFile } from '../../test/support/databases.ts'
import { NODE_FLAGS } from '../../test/support/node-options.ts'

// The processes that a test forks inherit these flags, and are too short-lived for `OPTIMIZING_NODE_FLAGS`.
process.execArgv = [...NODE_FLAGS]

// The enclosing test keeps Node from running the top-level `after` hooks between two files.
test('files', async () => {
  let next = process.argv[2]
  while (next !== undefined) {
    const file = next
    await describe(file, async () => {
      await import(pathToFileURL(file).href)
    })
    // The pool replies to the reporter's message about this file.
    const [message] = await once(process, 'message')
    next = (message as { file?: string }).file
    if (next === undefined) break
    await cleanUpFile()
  }
})
