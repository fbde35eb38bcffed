/**
 * Checks the documentation against the sources: error codes, links, ADRs and failure modes.
 * `docs/blocks.slow.test.ts` checks the code blocks.
 */
import assert from 'node:assert/strict'
import { existsSync, globSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path/posix'
import { test } from 'node:test'
import { SCRIPTS as PROJECT_SCRIPTS } from '../../packages/create-holdfast/src/manifest.ts'
import { catalog } from '../../packages/holdfast/src/core/base/errors/catalog.ts'
import manifest from '../../package.json' with { type: 'json' }
import { anchorsOf, blocksOf, linksOf, rowsOf, sectionsOf } from './docs/page.ts'
import { type Source, read } from '../architecture/source.ts'

const pages = read('*.md', 'docs/**/*.md', 'examples/**/*.md')
const page = (path: string): string => readFileSync(path, 'utf8')
const errors = page('docs/reference/errors.md')
const codes = Object.entries(catalog)

test('the error reference has exactly one section per error code', () => {
  const sections = [...sectionsOf(errors).keys()]

  assert.deepEqual(
    sections.toSorted(),
    codes.map(([code]) => code).toSorted(),
    `docs/reference/errors.md and packages/holdfast/src/core/base/errors/catalog.ts differ. Use this template for a new section:\n${template}`,
  )
})

const template = `## HF_…

Effect \`none\`, status 503: <title>.

**What happened.** …

**Why this effect.** …

**What to do.** <fix>

\`\`\`text
edge: title: the number and the limit
\`\`\``

test('each error section has the effect, status, title and fix from the catalog', () => {
  const wrong = codes.flatMap(([code, { effect, status, title, fix }]) => {
    const section = sectionsOf(errors).get(code) ?? ''
    const expected = [
      `Effect \`${effect}\`, status ${status}: ${title}.`,
      `**What to do.** ${fix}`,
      `${title}: `,
    ]
    return expected.filter((text) => !section.includes(text)).map((text) => `${code}: ${text}`)
  })

  assert.deepEqual(wrong, [])
})

test('each error section explains the cause and the effect, and shows a message', () => {
  const incomplete = codes.flatMap(([code]) => {
    const section = sectionsOf(errors).get(code) ?? ''
    const isExplained =
      /\*\*What happened\.\*\* .{10,}[\s\S]*\*\*Why this effect\.\*\* .{10,}/.test(section)
    const hasMessage = blocksOf(section).length === 1 && !section.includes('…')
    return isExplained && hasMessage ? [] : [code]
  })

  assert.deepEqual(incomplete, [])
})

test('links lead to files and headings that exist', () => {
  assert.deepEqual(pages.flatMap(deadLinks), [])
})

function deadLinks({ path, text }: Source): readonly string[] {
  const local = linksOf(text).filter((link) => !/^(https?|mailto):/.test(link))
  return local.flatMap((link) => {
    const [file = '', anchor] = link.split('#')
    const target = file === '' ? path : join(dirname(path), file)
    if (!existsSync(target)) return [`${path}: no file at ${link}`]
    if (anchor === undefined || anchorsOf(page(target)).has(anchor)) return []
    return [`${path}: no heading at ${link}`]
  })
}

test('npm scripts that the documentation mentions exist', () => {
  const missing = pages.flatMap(({ path, text }) =>
    [...text.matchAll(/npm run ([\w:-]+)/g)]
      .filter(([, name = '']) => !(name in manifest.scripts || name in PROJECT_SCRIPTS))
      .map(([command]) => `${path}: ${command}`),
  )

  assert.deepEqual(missing, [])
})

test('the configuration reference lists exactly the environment variables that are read', () => {
  const described = rowsOf(page('docs/reference/configuration.md')).flatMap(
    ([cell = '']) => /^`([A-Z][A-Z_]+)(?:<[A-Z]+>)?(?:__<SHARD>)?`$/.exec(cell)?.[1] ?? [],
  )
  const text = read(
    'packages/holdfast/src/core/telemetry/process/settings.ts',
    'packages/holdfast/src/core/worker/**/*-config.ts',
    'packages/holdfast/src/extensions/*/declarations/settings.ts',
    'packages/holdfast/src/calls/discovery/endpoint-config.ts',
    'packages/holdfast/src/services/config/*config.ts',
    'packages/holdfast/src/serve/serve.ts',
    'packages/holdfast/src/services/jwt/jwt.ts',
    'packages/holdfast/src/calls/http/safe-fetch.ts',
  )
    .map((source) => source.text)
    .join('\n')
  const names = text.matchAll(/['`]((?:HOST|PORT|NODE_ENV|DATABASE_|HOLDFAST_)[A-Z_]*)(?:['`]|\$)/g)

  assert.deepEqual(
    [...new Set(described)].toSorted(),
    [...new Set([...names].map(([, name = '']) => name))].toSorted(),
  )
})

test('the simulation guide needs nothing from this repository', () => {
  assert.doesNotMatch(
    page('docs/services/simulation.md'),
    /npm run |`(packages|test)\/|this repository/i,
  )
})

test('the README has at most 160 lines', () => {
  const lines = page('README.md').trimEnd().split('\n').length

  assert.ok(lines <= 160, `README.md has ${lines} lines.`)
})

test("the newcomer's path has at most 8,000 words, and its pages teach no advanced feature", () => {
  const steps = linksOf(sectionsOf(page('README.md')).get('Learn it in an hour') ?? '').slice(0, 5)
  const words = ['README.md', ...steps].flatMap((path) => page(path).trim().split(/\s+/))

  assert.equal(steps.at(-1), 'docs/services/deploy.md')
  assert.ok(words.length <= 8_000, `The path has ${words.length} words.`)
  for (const path of steps)
    assert.doesNotMatch(page(path), /shard|leader|event.sourcing|reconcil|broker|kafka/i, path)
})

test('every ADR is listed and has all sections, and every cited ADR exists', () => {
  const decisions = read('docs/adr/0*.md')
  const index = page('docs/adr/README.md')
  const cited = read(
    'packages/*/src/**/*.ts',
    'test/**/*.ts',
    'examples/**/*.ts',
    '*.md',
    'docs/**/*.md',
  )
    .flatMap(({ text }) => [...text.matchAll(/\bADR (\d{4})\b/g)])
    .map(([, number]) => number ?? '')

  const parts = ['**Context.**', '**Decision.**', '**Alternatives.**', '**Consequences.**']
  const incomplete = decisions.filter(
    ({ path, text }) =>
      !index.includes(`(${path.slice('docs/adr/'.length)})`) ||
      ![...parts, '**How we would notice that it was wrong.**'].every((part) =>
        text.replaceAll(/\s+/g, ' ').includes(part),
      ),
  )
  const missing = cited.filter(
    (number) => !decisions.some(({ path }) => path.includes(`/${number}-`)),
  )

  assert.deepEqual(
    incomplete.map(({ path }) => path),
    [],
  )
  assert.deepEqual([...new Set(missing)], [])
})

test('the status of each failure mode matches its test and its page', () => {
  const wrong = rowsOf(page('docs/failures/README.md'))
    .filter(([id = '']) => /^[A-Z]\d+$/.test(id))
    .flatMap(([id, cell = '', , state]) => {
      const name = /[a-z0-9-]+/.exec(cell)?.[0] ?? ''
      const expected = stateOf(name)
      const link = expected === 'explained' ? `[${name}](${name}.md)` : name
      return state === expected && cell === link ? [] : [`${id}: write ${link} | … | ${expected}`]
    })

  assert.deepEqual(wrong, [])
})

function stateOf(name: string): 'planned' | 'shown' | 'explained' {
  if (globSync(`test/failures/${name}.*`).length === 0) return 'planned'
  return existsSync(`docs/failures/${name}.md`) ? 'explained' : 'shown'
}

test('every failure-mode page and test is listed in the table', () => {
  const names = rowsOf(page('docs/failures/README.md')).map(
    ([, cell = '']) => /[a-z0-9-]+/.exec(cell)?.[0],
  )
  const files = [...read('test/failures/*.test.ts'), ...read('docs/failures/*.md')]
    .map(({ path }) => path.replace(/^.*\/|\.[a-z.]+$/g, ''))
    .filter((name) => name !== 'README')

  assert.deepEqual(
    files.filter((name) => !names.includes(name)),
    [],
  )
})

test('each mutant names a test that exists', () => {
  const tests = read(
    'packages/*/src/**/*.test.ts',
    'test/**/*.test.ts',
    'test/conformance/*-suite.ts',
    'bench/method/*.test.ts',
  ).map(({ text }) => text)
  const named = page('docs/design/mutants.md')
    .split('\n')
    .filter((line) => line.startsWith('| ') && line.includes('`'))
    .map((line) => /`([^`]+)` +\|$/.exec(line)?.[1] ?? line)
  const unknown = named.filter((name) => !tests.some((each) => each.includes(name)))

  assert.ok(named.length > 0)
  assert.deepEqual(unknown, [])
})

test('the guide to workflows has at most 2,500 words', () => {
  assert.ok(page('docs/library/workflows.md').trim().split(/\s+/).length <= 2_500)
})
