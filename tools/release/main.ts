/**
 * `npm run release -- version VERSION` and `npm run release -- rename NAME` edit the tracked files.
 * Neither commits or publishes anything. docs/contributing/releases.md has the steps of a release.
 */
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import runtime from '../../packages/holdfast/package.json' with { type: 'json' }
import { type Edit, renamePackages, setVersion } from './edits.ts'

const VERSION = /^\d+\.\d+\.\d+$/
const NAME = /^(?:@[a-z\d][a-z\d-]*\/)?[a-z][a-z\d-]*$/

function apply(edit: Edit): void {
  // This lists the tracked files that are not binary. The examples in the tool and its test keep their names.
  const list = ['grep', '-Ilz', '', '--', ':!tools/release', ':!test/repository/release.test.ts']
  for (const path of execFileSync('git', list, { encoding: 'utf8' }).split('\0').slice(0, -1)) {
    const before = readFileSync(path, 'utf8')
    const after = edit(path, before)
    if (after !== before) writeFileSync(path, after)
  }
}

const [command, value = '', ...rest] = process.argv.slice(2)
if (command === 'version' && VERSION.test(value) && rest.length === 0) {
  apply(setVersion(runtime.name, value))
} else if (command === 'rename' && NAME.test(value) && rest.length === 0) {
  apply(renamePackages(runtime.name, value, Object.keys(runtime.exports)))
  // The workspace needs links under the new names, and names of another length change the formatting.
  for (const args of ['install --ignore-scripts', 'run surface', 'exec --no oxfmt .'])
    execFileSync('npm', args.split(' '), { stdio: 'inherit' })
} else {
  console.error(
    'Usage: npm run release -- version 1.2.3\n       npm run release -- rename @scope/name',
  )
  process.exitCode = 2
}
