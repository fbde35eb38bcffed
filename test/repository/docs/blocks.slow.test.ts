/**
 * Checks every code block in the documentation. docs/contributing/documentation.md describes how.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { test } from 'node:test'
import { PGlite } from '@electric-sql/pglite'
import { parseAllDocuments } from 'yaml'
import { generateClient } from '../../../packages/dev/src/codegen/client.ts'
import { read } from '../../architecture/source.ts'
import { findUsageError, invocationsOf } from './commands.ts'
import { blocksOf, withoutBlocks } from './page.ts'
import { exampleModulesOf, findTypeErrors, type Module, modulesOf } from './typescript-blocks.ts'
import { copyTemplate } from '../../../src/core/db/pglite/template.ts'

/** `npm run test:package` applies, compiles and runs its blocks in a new project. */
const TUTORIAL = 'docs/services/tutorial.md'

const pages = read('*.md', 'docs/**/*.md', 'examples/**/*.md')
const blocks = pages.flatMap(({ path, text }) =>
  blocksOf(text).map((block) => ({ ...block, place: `${path}:${block.line}` })),
)
const blocksIn = (language: string) => blocks.filter(({ info }) => info === language)

test('every block is in a language that is checked, or is an excerpt or output', () => {
  // test/core/metrics/runbooks.system.test.ts checks `promql`, and agent-browser.system.test.ts runs `html`.
  const known = /^(ts|ts fragment|sh|json|yaml|sql|promql|html|nginx|text)$/
  const unchecked = blocks.filter(
    ({ info, comment, place }) =>
      !known.test(info) && !place.startsWith(TUTORIAL) && !comment.startsWith('excerpt '),
  )

  assert.deepEqual(
    unchecked.map(({ place, info }) => `${place}: '${info}'`),
    [],
  )
})

test('TypeScript blocks and examples in comments compile', async () => {
  const modules = pages.filter(({ path }) => path !== TUTORIAL).flatMap(modulesOf)
  const examples = exampleModulesOf(read('{src,packages/*/src}/**/*.ts'))

  const errors = findTypeErrors('docs', [...modules, ...examples, await ticketsClient(modules)])

  assert.deepEqual(errors, [])
})

/** Generates the client that the HTTP guide exports from its own contract. */
async function ticketsClient(modules: readonly Module[]): Promise<Module> {
  const contract = modules.find(({ file }) => file === 'docs/services/http-api/contract.ts')
  const path = resolve('.holdfast/compile/tickets.ts')
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, contract?.text ?? '')
  const { tickets } = await import(path)
  return { file: 'docs/services/http-api/tickets-client.ts', text: generateClient(tickets) }
}

test('type errors are reported in blocks, in fragments and in indented blocks', () => {
  const text = [
    '```ts\nconst unused = 1\n```',
    '<!-- setup\ndeclare const four: number\n-->\n\n```ts fragment\nconst a: string = four\n```',
    '<!-- setup\n// @previous\n-->\n\n```ts fragment\nconst b: number = unused\n```',
    '1. Item\n\n   ```ts fragment\n   missing()\n   ```',
  ].join('\n\n')

  const errors = findTypeErrors('self-test', modulesOf({ path: 'page.md', text }))

  assert.deepEqual(errors.map((error) => /TS\d+/.exec(error)?.[0] ?? '').toSorted(), [
    'TS2304',
    'TS2322',
    'TS6133',
  ])
})

test('the lines of an excerpt occur in its file, in order', () => {
  const wrong = blocks.flatMap(({ place, comment, text }) => {
    const [, file] = /^excerpt (\S+)$/.exec(comment) ?? []
    if (file === undefined) return []
    const remaining = linesOf(readFileSync(file, 'utf8'))
    const missing = linesOf(text)
      .filter((line) => !/^(\/\/|#|--) (\.\.\.|file: .*)$/.test(line))
      .find((line) => remaining.splice(0, remaining.indexOf(line) + 1).length === 0)
    return missing === undefined ? [] : [`${place}: ${file} does not have: ${missing}`]
  })

  assert.deepEqual(wrong, [])
})

function linesOf(text: string): string[] {
  return text.split('\n').flatMap((line) => line.trim() || [])
}

test('JSON and YAML blocks parse', () => {
  for (const { place, text } of blocksIn('json')) assert.doesNotThrow(() => JSON.parse(text), place)
  for (const { place, text } of blocksIn('yaml'))
    for (const { errors } of parseAllDocuments(text)) assert.deepEqual(errors, [], place)
})

test('SQL blocks parse', async () => {
  await using database = await PGlite.create({ loadDataDir: new Blob([await copyTemplate()]) })
  // PostgreSQL parses all statements before it runs the first, so this fails with a syntax error
  // if there is one, and otherwise with a division by zero.
  for (const { place, text } of blocksIn('sql'))
    await assert.rejects(database.exec(`select 1 / 0; ${text}`), { code: '22012' }, place)
})

test('shell blocks parse', () => {
  const input = blocksIn('sh')
    .map(({ place, text }) => `${place}\0${text.replaceAll(/<[a-z][\w -]*>/g, 'placeholder')}\0`)
    .join('')
  // One shell starts the others, because forking this large process for each block takes much longer.
  const script = `while read -rd '' place && IFS= read -rd '' text; do
    error=$(bash -n <<< "$text" 2>&1) || echo "$place: $error"
  done`

  assert.equal(execFileSync('bash', ['-c', script], { input, encoding: 'utf8' }), '')
})

test('holdfast commands in shell blocks and in sentences use real commands and options', async () => {
  const wrong: string[] = []
  const check = async (place: string, script: string, isPartial: boolean): Promise<void> => {
    for (const words of invocationsOf(script)) {
      const error = await findUsageError(words, isPartial)
      if (error !== undefined) wrong.push(`${place}: ${error}`)
    }
  }

  for (const { place, text } of blocksIn('sh')) await check(place, text, false)
  // A decision record describes the commands as they were at the time.
  for (const { path, text } of pages.filter((page) => !page.path.startsWith('docs/adr/')))
    for (const [, code = ''] of withoutBlocks(text).matchAll(/`([^`\n]+)`/g))
      await check(path, code, true)

  assert.deepEqual(wrong, [])
})

test('an unknown command, an unknown option and a missing option are reported', async () => {
  const script = [
    'A=$(npx --no-install holdfast tokens ada) && holdfast sim --seed-count 3 # --seeds',
    'PORT=1 npm run holdfast -- dead-letters skip <id> > out',
    "npx --no-install holdfast workflows cancel booking 1 --reason 'a | b' | cat",
  ].join('\n')

  const errors = await Promise.all(invocationsOf(script).map((words) => findUsageError(words)))

  assert.deepEqual(
    errors.map((error) => error && /unknown \w+|required option/.exec(error)?.[0]),
    ['unknown command', 'unknown option', 'required option', undefined],
  )
})
