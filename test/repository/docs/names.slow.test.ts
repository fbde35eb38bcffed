/**
 * Checks the paths and the names that pages put in backticks, and the tables of options in the reference.
 * Other tests check code blocks, commands, metrics and the list of environment variables.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { read } from '../../architecture/source.ts'
import { rowsOf, sectionsOf, withoutBlocks } from './page.ts'

/** These pages describe earlier versions or other products. */
const UNCHECKED_PAGES = /^(CHANGELOG|STYLE|docs\/adr\/|docs\/library\/comparison)/
/** Names and paths of other software, or of the reader's own project, that no source contains. */
const FOREIGN = new Set(
  `
  prisma/migrations orders/place payments/authorize askVendor saveAnswer postRefunds workflowOrJob otherStub PrismaService
  src/jobs.ts accessToken cardNumber securityCode securityAnswer answerSecret
  DescribeConfigs subPath enableOpenTelemetrySetup skipOpenTelemetrySetup inboxPrefix RateLimit PayPal withSchema
  serverExternalPackages parseBody lazyAsync discriminatedUnion findOrCreate findCreateFind skipLibCheck
  addJob startAfter retryLimit expireInSeconds singletonKey jobKey jobKeyMode localConcurrency deadLetter
  lockDuration maxStalledCount removeOnComplete removeOnFail setGlobalConcurrency completeJobs pauseQueue resumeQueue removeJobScheduler singletonSeconds runInBand
  moveToDelayed finishedOn updateData smoothStream
`
    .trim()
    .split(/\s+/),
)

const pages = read('*.md', 'docs/**/*.md', 'examples/**/*.md').filter(
  ({ path }) => !UNCHECKED_PAGES.test(path),
)
const files = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard'], {
  encoding: 'utf8',
}).split('\n')
const surface = sectionsOf(
  readFileSync('tools/surface/surface.txt', 'utf8').replaceAll(/ \(\d+\)$/gm, ''),
)

const spansOf = (text: string): string[] =>
  withoutBlocks(text)
    .match(/`[^`\n]+`/g)
    ?.map((span) => span.slice(1, -1)) ?? []
const blocksText = (text: string): string => text.match(/```[^]*?```/g)?.join('\n') ?? ''
/** Returns the names that have several words, such as `maxAttempts`, `StepFailed` and `HF_USAGE`. */
const namesOf = (text: string): string[] =>
  text.match(/\b(?:[A-Z]?[a-z]+[A-Z]\w*|HF_\w*[^\W_])\b/g) ?? []
/** Returns the text of the files without their lines of comments. */
const readCode = (...patterns: string[]): string =>
  read(...patterns)
    .map(({ text }) => text.replaceAll(/^ *(\/\/|\/?\*).*/gm, ''))
    .join('\n')

test('the paths that pages name exist', () => {
  const folders = new Set(files.flatMap((file) => file.split('/').slice(0, -1)))
  const all = files.map((file) => `/${file}/`).join('\n')
  const entryPoints = new Set([...surface.values()].join('').match(/^holdfast\S*/gm))

  // A page can leave out the start of a path, as in `core/jobs`.
  const missing = pages.flatMap(({ path, text }) =>
    spansOf(text)
      .filter(
        (span) =>
          /^[\w-]+(\/[\w.-]+)+$/.test(span) &&
          (span.endsWith('.ts') || folders.has(span.replace(/\/.*/, ''))),
      )
      .filter((span) => !all.includes(`/${span}/`) && !entryPoints.has(span))
      .filter((span) => !FOREIGN.has(span) && !blocksText(text).includes(span))
      .map((span) => `${path}: ${span}`),
  )

  assert.deepEqual(missing, [], 'Correct each path, or add it to FOREIGN.')
})

test('the names that pages use exist, and the guides and the reference name no private function', () => {
  const product = readCode(
    '{src,packages/*/src,packages/*/templates}/**/!(*.test).{ts,tsx}',
    'examples/**/*.ts',
  )
  const inSources = new Set(namesOf(product + readCode('{test,tools,bench}/**/*.ts')))
  // A function is private unless its name is also that of an export, an option or a member.
  const members = product.match(/\.\w+|readonly \w+|^ {2}\w+[(<]/gm) ?? []
  const inApi = new Set(
    namesOf([surface.get('Exported values'), surface.get('Options'), members.join()].join()),
  )
  const functions = new Set(product.match(/(?<=^export (?:async )?function )\w+/gm))

  const wrong = pages.flatMap(({ path, text }) => {
    const isForUsers = /^(README|docs\/(library|sweep|services|reference)\/)/.test(path)
    const inBlocks = new Set(namesOf(blocksText(text)))
    return [...new Set(spansOf(text).flatMap(namesOf))]
      .filter((name) => !inBlocks.has(name) && !FOREIGN.has(name))
      .filter(
        (name) => !inSources.has(name) || (isForUsers && functions.has(name) && !inApi.has(name)),
      )
      .map((name) => `${path}: ${name}`)
  })

  assert.deepEqual(wrong, [], 'Correct each name, or add it to FOREIGN.')
})

test('a table of options has every option of the types that its comment names, and only real options', () => {
  const options = (surface.get('Options') ?? '')
    .trim()
    .split('\n')
    .map((line) => line.split('.'))
  const known = new Set(options.flat())
  const tables = pages.flatMap(({ path, text }) =>
    Array.from(
      text.matchAll(/^<!-- options (.+) -->\n\n((?:\|.*\n)+)/gm),
      ([, types = '', table = '']) => ({ path, types: types.split(' '), table }),
    ),
  )

  const wrong = tables.flatMap(({ path, types, table }) => {
    const listed = rowsOf(table).flatMap(([cell = '']) =>
      spansOf(cell).flatMap((span) => span.split('.')),
    )
    // The options of a function are listed under its parameter, as in `event.options.payload`.
    const expected = options
      .filter(([type = '']) => types.includes(type))
      .map(([, name = '', member = '']) => (name === 'options' ? member : name))
    return [
      ...[...types, ...listed]
        .filter((name) => !known.has(name))
        .map((name) => `${path}: ${name} is not in surface.txt`),
      ...expected
        .filter((name) => !listed.includes(name))
        .map((name) => `${path}: add a row for ${name}`),
    ]
  })

  assert.ok(tables.length > 0)
  assert.deepEqual(wrong, [])
})
