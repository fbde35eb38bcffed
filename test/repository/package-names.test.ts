/**
 * Checks that nothing makes a user fetch one of our package names from the npm registry, where we
 * do not own them (ADR 0071).
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { read } from '../architecture/source.ts'

const NAME = String.raw`(?:create-)?holdfast(?:-dev|-console)?(?![\w./*-]*\.tgz)(?![\w/-])`
const WORDS = String.raw`(?:[\w@./=^-]+ +)*?`
const FETCHES = new RegExp(
  [
    // These download a command that is not installed, without asking if there is no terminal.
    String.raw`\b(?:npx|bunx|pnpx|dlx|npm (?:exec|x))\s+(?:(?!--no-install )-[\w=-]+ +)*${NAME}`,
    String.raw`\b(?:npm|pnpm|yarn|bun) (?:install|i|add|create|init|update)\s+${WORDS}${NAME}`,
    // Prose that a reader would turn into `npm install`.
    String.raw`\b[Ii]nstall ${'`'}?holdfast-(?:dev|console)\b`,
    String.raw`npmjs\.com/package/${NAME}`,
  ].join('|'),
  'g',
)

test('no document, message or template fetches one of our names', () => {
  const files = read(
    '*.md',
    'bin/*',
    'packages/*/{README.md,bin/*}',
    '{docs,examples,tools,src,packages/*/src,packages/*/templates}/**/*.{md,ts,tsx,json,yml,yaml}',
  ).filter(({ path }) => !path.endsWith('.test.ts'))

  const found = files.flatMap(({ path, text }) =>
    (text.match(FETCHES) ?? []).map((command) => `${path}: ${command}`),
  )

  assert.deepEqual(
    found,
    [],
    'Write `npx --no-install holdfast`, or refer to docs/library/install.md.',
  )
})

test('the check tells commands that fetch from those that do not', () => {
  const fetching = [
    'npx holdfast dev',
    '`npx\nholdfast dev`',
    'npx -y create-holdfast@latest',
    'npm create holdfast@latest shop',
    'npm i -D zod holdfast-dev',
    'pnpm add holdfast',
    'Install holdfast-dev as a development dependency',
  ]
  const local = [
    'npx --no-install holdfast dev',
    'npm run holdfast -- sim',
    'npm install ./vendor/holdfast-dev-0.1.0.tgz',
    'npm install holdfast-0.1.0.tgz',
  ]

  assert.deepEqual(
    [...fetching, ...local].filter((text) => text.match(FETCHES) !== null),
    fetching,
  )
})

test('our packages depend on each other only as optional peers, which npm does not fetch', () => {
  const fetched = read('package.json', 'packages/*/package.json').flatMap(({ path, text }) => {
    const manifest = JSON.parse(text)
    const { dependencies, optionalDependencies, peerDependencies, peerDependenciesMeta } = manifest
    const peers = Object.keys(peerDependencies ?? {}).filter(
      (name) => peerDependenciesMeta?.[name]?.optional !== true,
    )
    return [...Object.keys({ ...dependencies, ...optionalDependencies }), ...peers]
      .filter((name) => name.includes('holdfast'))
      .map((name) => `${path}: ${name}`)
  })

  assert.deepEqual(fetched, [])
})
