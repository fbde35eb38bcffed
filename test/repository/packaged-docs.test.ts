/**
 * Checks that a user who has only the packed packages can follow every link and every cited path.
 */
import assert from 'node:assert/strict'
import { dirname, join, matchesGlob } from 'node:path/posix'
import { test } from 'node:test'
import manifest from '../../packages/dev/package.json' with { type: 'json' }
import { collectPackagedDocs, createRuntimeGuide } from '../../tools/packaged-docs.ts'
import { read } from '../architecture/source.ts'
import { anchorsOf, linksOf } from './docs/page.ts'

type Files = ReadonlyMap<string, string | Buffer>

const packaged = collectPackagedDocs()
const readmes = [
  ...read('packages/create-holdfast/README.md'),
  { path: 'dist/guide.md', text: createRuntimeGuide() },
]

/** True if `reference` names one of the files or their folders, and any anchor is a heading of that file. */
function exists(files: Files, reference: string): boolean {
  const [path = '', anchor] = reference.split('#')
  if (anchor !== undefined) return anchorsOf(String(files.get(path) ?? '')).has(anchor)
  return files.has(path) || [...files.keys()].some((file) => file.startsWith(join(path, '/')))
}

function findDeadLinks(files: Files): readonly string[] {
  const pages = [...files].filter(([path]) => path.endsWith('.md'))
  return pages.flatMap(([path, text]) =>
    linksOf(String(text))
      .filter((link) => !/^(https?|mailto):/.test(link))
      .filter((link) => !exists(files, link[0] === '#' ? path + link : join(dirname(path), link)))
      .map((link) => `${path}: ${link}`),
  )
}

test('every link in the packaged documentation leads to a packaged file and heading', () => {
  assert.ok(linksOf(String(packaged.get('README.md'))).includes('docs/library/README.md'))
  assert.deepEqual(findDeadLinks(packaged), [])
})

test('a missing file, a missing heading and a link out of the package are reported', () => {
  const links = '[a](b.md#two) [b](#one) [c](../docs) [d](c.md) [e](b.md#one) [f](../../b.md)'
  const files = new Map([
    ['docs/a.md', `# One\n\n${links}`],
    ['docs/b.md', '# Two'],
  ])

  assert.deepEqual(findDeadLinks(files), [
    'docs/a.md: c.md',
    'docs/a.md: b.md#one',
    'docs/a.md: ../../b.md',
  ])
})

test('a link to a file that is not packaged becomes its text and its path', () => {
  assert.match(
    String(packaged.get('docs/failures/incomplete-saga.md')),
    /A chaos test \(`test\/chaos\/kill\.system\.test\.ts` in Holdfast's repository\)/,
  )
})

test('the manifest of holdfast-dev includes every file of the documentation', () => {
  // npm always packs the license.
  const patterns = ['LICENSE', ...manifest.files.flatMap((each) => [each, `${each}/**`])]

  const missing = [...packaged.keys()].filter(
    (path) => !patterns.some((pattern) => matchesGlob(path, pattern)),
  )

  assert.deepEqual(missing, [])
})

test('the guides in the other packages link only to their license, and name the packaged guides', () => {
  assert.equal(readmes.length, 2)
  for (const { path, text } of readmes) {
    const files = new Map([
      ['README.md', text],
      ['LICENSE', ''],
    ])
    assert.deepEqual(findDeadLinks(files), [], path)
    assert.ok(text.includes('`node_modules/holdfast-dev/docs/'), path)
  }
})

test('every page that a README, template, message or docstring cites is packaged', () => {
  const cited =
    /(?:(?<=node_modules\/holdfast-dev\/)[\w./-]*\w|(?<![\w/])docs\/[\w./-]+\.(?:md|json)\b)(?:#[\w-]+)?/g
  const sources = read(
    '{src,packages/*/src}/**/*.{ts,tsx}',
    'packages/create-holdfast/templates/**/*.{md,ts,yml}',
    'examples/**/*.ts',
  ).filter(({ path }) => !path.endsWith('.test.ts'))

  const missing = [...readmes, ...sources].flatMap(({ path, text }) =>
    (text.match(cited) ?? [])
      .filter((reference) => !exists(packaged, reference))
      .map((reference) => `${path}: ${reference}`),
  )

  assert.deepEqual(missing, [])
})
