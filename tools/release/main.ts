/**
 * `npm run release -- version VERSION` edits the tracked files, and `npm run release -- publish SCOPE` builds and
 * publishes the packages. Neither commits anything. docs/contributing/releases.md has the steps of a release.
 */
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import runtime from '../../package.json' with { type: 'json' }
import { publish } from './publish.ts'
import { type Edit, setVersion } from './version.ts'

const VERSION = /^\d+\.\d+\.\d+$/
const SCOPE = /^@[a-z\d][a-z\d-]*$/
const USAGE = `Use one of these:
  npm run release -- version 1.2.3
  npm run release -- publish @scope [--dry-run] [--registry URL] [--packages FOLDER]`

function editTrackedFiles(edit: Edit): void {
  // This lists the tracked files that are not binary.
  const list = execFileSync('git', ['grep', '-Ilz', ''], { encoding: 'utf8' })
  for (const path of list.split('\0').slice(0, -1)) {
    const before = readFileSync(path, 'utf8')
    const after = edit(path, before)
    if (after !== before) writeFileSync(path, after)
  }
}

function main(): void {
  const { values, positionals } = parseArgs({
    options: {
      'dry-run': { type: 'boolean' },
      registry: { type: 'string' },
      packages: { type: 'string' },
    },
    allowPositionals: true,
  })
  const [command, value = ''] = positionals
  if (positionals.length !== 2) throw new Error(USAGE)
  if (command === 'version' && VERSION.test(value) && Object.keys(values).length === 0) {
    editTrackedFiles(setVersion(runtime.name, value))
  } else if (command === 'publish' && SCOPE.test(value)) {
    const { packages, registry, 'dry-run': isDryRun = false } = values
    if (packages === undefined)
      execFileSync('npm', ['run', '--silent', 'pack'], { stdio: 'inherit' })
    publish(value, { packages: packages ?? '.', registry, isDryRun })
  } else throw new Error(USAGE)
}

try {
  main()
} catch (error) {
  console.error(`error: ${error instanceof Error ? error.message : String(error)}`)
  process.exitCode = 1
}
