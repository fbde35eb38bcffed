/**
 * `npm run test:openapi -- PATH...`: measures how much of published OpenAPI documents can be imported.
 * Each PATH is a document, or a folder with the documents of one provider.
 *
 * An operation counts if its request and its response are JSON, a form or empty. It passes if it is
 * imported and its module loads and type-checks. The run fails if a PATH is below 95%.
 *
 * The documents are not in this repository, so this is not part of a suite.
 */
import assert from 'node:assert/strict'
import { readdirSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import { readDocument } from '../../packages/dev/src/sim/node/read-document.ts'
import { importOpenApi } from '../../packages/dev/src/codegen/index.ts'
import { listOperations } from '../../packages/dev/src/codegen/openapi-import/document.ts'
import { withModules } from '../support/generated-modules.ts'

const RATIO_MIN = 0.95

/** The only reason for which a skipped operation does not count. */
const OTHER_MEDIA_TYPE = /skipped: the (request body|response) is \S+, and not JSON/

const paths = process.argv.slice(2)
assert.ok(paths.length > 0, 'Usage: npm run test:openapi -- PATH...')

async function measure(path: string): Promise<void> {
  const isFolder = statSync(path).isDirectory()
  const files = isFolder ? readdirSync(path).map((file) => join(path, file)) : [path]
  const documents = await Promise.all(files.map(readDocument))
  const results = documents.flatMap((document, index) => {
    const file = basename(files[index] ?? '')
    if (listOperations(Object(document)).length === 0) return []
    const result = importOpenApi(document, 'api')
    return typeof result === 'string' ? assert.fail(`${file}: ${result}`) : [{ file, ...result }]
  })
  const skipped = results.flatMap(({ warnings }) =>
    warnings.filter((one) => /: skipped: /.test(one)),
  )
  const otherCount = skipped.filter((one) => OTHER_MEDIA_TYPE.test(one)).length
  const total = results.reduce((sum, { selectedCount }) => sum + selectedCount, 0) - otherCount
  const sources = Object.fromEntries(results.map(({ file, text }) => [`${file}.ts`, text]))
  const passed = await withModules(sources, async ({ load, typeCheck }) => {
    const errors = typeCheck()
    await Promise.all(Object.keys(sources).map(load))
    for (const line of [...skipped, ...errors.slice(0, 20)]) console.log(`  ${line.slice(0, 300)}`)
    return results
      .filter(({ file }) => !errors.some((error) => error.startsWith(`${file}.ts(`)))
      .reduce((sum, { operations }) => sum + operations.length, 0)
  })
  const percent = ((100 * passed) / total).toFixed(1)
  console.log(`${path}: ${passed} of ${total} (${percent}%); ${otherCount} use other media types`)
  if (!(passed / total >= RATIO_MIN)) process.exitCode = 1
}

for (const path of paths) await measure(path)
