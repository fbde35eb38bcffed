/**
 * `npm run surface`: writes the names that users can depend on to `surface.txt`, so that growth shows
 * in a diff. With `--check`, it writes nothing, and exits with 1 if the file is out of date.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { readSections } from './sections.ts'

const FILE = 'surface.txt'
const HEADER = '# The public surface of Holdfast. Do not edit: `npm run surface` writes this file.'

const { values: flags } = parseArgs({ options: { check: { type: 'boolean' } } })

const sections = Object.entries(await readSections()).map(([title, names]) => {
  const lines = [...new Set(names)].toSorted()
  return [`## ${title} (${lines.length})`, ...lines].join('\n')
})
const current = `${[HEADER, ...sections].join('\n\n')}\n`
const recorded = existsSync(FILE) ? readFileSync(FILE, 'utf8') : ''

if (flags.check !== true) writeFileSync(FILE, current)
else if (current !== recorded) {
  const before = new Set(recorded.split('\n'))
  const after = new Set(current.split('\n'))
  for (const line of before) if (!after.has(line)) console.error(`- ${line}`)
  for (const line of after) if (!before.has(line)) console.error(`+ ${line}`)
  console.error(
    `\n${FILE} is out of date. If the change is intended, run \`npm run surface\` and commit the file.`,
  )
  process.exitCode = 1
}
