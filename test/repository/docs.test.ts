/**
 * Checks the documentation against the sources: error codes, links, ADRs and failure modes.
 * `docs/blocks.slow.test.ts` checks the code blocks.
 */
import assert from 'node:assert/strict'
import { existsSync, globSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path/posix'
import { test } from 'node:test'
import { SCRIPTS as PROJECT_SCRIPTS } from '../../packages/create-holdfast/src/manifest.ts'
import { catalog } from '../../src/core/base/errors/catalog.ts'
import manifest from '../../package.json' with { type: 'json' }
import { anchorsOf, linksOf, rowsOf } from './docs/page.ts'
import { type Source, read } from '../architecture/source.ts'

const pages = read('*.md', 'docs/**/*.md', 'examples/**/*.md')
const page = (path: string): string => readFileSync(path, 'utf8')
const errors = page('docs/reference/errors.md')
const codes = Object.entries(catalog)

/** The first paragraph under the heading of each code, on one line. */
const entries = Array.from(
  errors.matchAll(/^### (HF_\w+)\n\n((?:.+\n)+)/gm),
  ([, code, text = '']) => `${code}: ${text.trim().replaceAll('\n', ' ')}`,
)

test('the error reference has each code once, with the title, effect, status and fix from the catalog', () => {
  const expected = codes.map(([code, { title, effect, status, fix }]) => {
    const sentence = title.replace(/^(?!etcd)./, (first) => first.toUpperCase())
    return `${code}: ${sentence} (effect \`${effect}\`, status ${status}). ${fix}`
  })

  assert.deepEqual(entries.toSorted(), expected.toSorted())
})

test("the error reference explains the library's codes without the terms of services", () => {
  const [library = ''] = errors.split('\n## For services\n')

  assert.doesNotMatch(library, /contract|\bedges?\b|principal|shard|service/i)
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
  const scripts = { ...manifest.scripts, ...PROJECT_SCRIPTS.app, ...PROJECT_SCRIPTS.services }
  const missing = pages.flatMap(({ path, text }) =>
    [...text.matchAll(/npm run ([\w:-]+)/g)]
      .filter(([, name = '']) => !(name in scripts))
      .map(([command]) => `${path}: ${command}`),
  )

  assert.deepEqual(missing, [])
})

test('the configuration reference lists exactly the environment variables that are read', () => {
  const described = rowsOf(page('docs/reference/configuration.md')).flatMap(
    ([cell = '']) => /^`([A-Z][A-Z_]+)(?:<[A-Z]+>)?(?:__<SHARD>)?`$/.exec(cell)?.[1] ?? [],
  )
  const text = read(
    'src/core/telemetry/process/settings.ts',
    'src/core/worker/**/*-config.ts',
    'src/core/encryption/keys.ts',
    'src/extensions/*/declarations/settings.ts',
    'src/calls/discovery/endpoint-config.ts',
    'src/services/config/*config.ts',
    'src/serve/serve.ts',
    'src/services/jwt/jwt.ts',
    'src/calls/http/safe-fetch.ts',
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

const countWords = (text: string): number => text.trim().split(/\s+/).length

test('the README has at most 100 lines', () => {
  const lines = page('README.md').trimEnd().split('\n').length

  assert.ok(lines <= 100, `README.md has ${lines} lines.`)
})

test('the library fits on one page, no guide is longer, and all pages stay within their budget', () => {
  const guides = read('docs/{library,sweep,services}/*.md')
  const all = read('docs/{library,sweep,services,reference}/**/*.md')
  const total = countWords(all.map(({ text }) => text).join('\n'))

  assert.deepEqual(
    guides.filter(({ text }) => countWords(text) > 3_200).map(({ path }) => path),
    [],
  )
  assert.ok(total <= 84_000, `The guides and the reference have ${total} words.`)
})

test('a reader of the library or the sweep meets no term of services', () => {
  const found = read('docs/{library,sweep,reference}/*.md').flatMap(({ path, text }) => {
    const [forAll = ''] = path.startsWith('docs/reference/')
      ? text.split('\n## For services')
      : [text]
    const terms = forAll.match(/\b(?:contracts?|edges?|principals?|shard\w*)\b/gi) ?? []
    return terms.map((term) => `${path}: ${term}`)
  })

  assert.deepEqual(found, [])
})

test('every ADR is listed and has all sections, and every cited ADR exists', () => {
  const decisions = read('docs/adr/0*.md')
  const index = page('docs/adr/README.md')
  const cited = read(
    '{src,packages/*/src}/**/*.ts',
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
    '{src,packages/*/src}/**/*.test.ts',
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
