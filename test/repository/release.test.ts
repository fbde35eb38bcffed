/** Checks the tools that release the packages and add them to a project. */
import assert from 'node:assert/strict'
import { globSync, mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { tarballOf, VENDORED } from '../../packages/create-holdfast/src/manifest.ts'
import { detectManager, ignoreToolFiles, listDependencies } from '../../src/cli/install/vendor.ts'
import { dependenciesFrom } from '../../tools/add.ts'
import { collectPackagedDocs } from '../../tools/packaged-docs.ts'
import { applyScope, findVendoringAdvice } from '../../tools/release/scope.ts'
import { setVersion } from '../../tools/release/version.ts'
import { rowsOf, sectionsOf } from './docs/page.ts'

const [RUNTIME] = VENDORED
const read = (...path: string[]): string => readFileSync(join(...path), 'utf8')

test("adding another build replaces the tarball, and keeps the project's own settings", () => {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'holdfast-add-'))
  const { path } = scratch
  const dependencies = () => JSON.parse(read(path, 'package.json')).dependencies
  for (const name of VENDORED) writeFileSync(join(path, tarballOf(name)), 'first')
  writeFileSync(join(path, 'package.json'), '{\n\t"dependencies": { "zod": "^3.24.0" }\n}')
  writeFileSync(join(path, '.gitignore'), '.env')
  listDependencies(path, dependenciesFrom(path))
  ignoreToolFiles(path)
  const first = dependencies()[RUNTIME].replace('file:', '')

  writeFileSync(join(path, tarballOf(RUNTIME)), 'second')

  ignoreToolFiles(path)
  assert.deepEqual(listDependencies(path, dependenciesFrom(path)), [first])
  assert.equal(read(path, dependencies()[RUNTIME].replace('file:', '')), 'second')
  assert.match(read(path, 'package.json'), /\t\t"zod": "\^3.24.0"/)
  assert.equal(read(path, '.gitignore'), '.env\n.holdfast/\n')
})

test('a manifest from Windows keeps its line ends, and a second run changes nothing', () => {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'holdfast-add-'))
  const { path } = scratch
  for (const name of VENDORED) writeFileSync(join(path, tarballOf(name)), 'build')
  writeFileSync(join(path, 'package.json'), '\uFEFF{\r\n  "name": "shop"\r\n}\r\n')
  listDependencies(path, dependenciesFrom(path))
  const first = read(path, 'package.json')

  assert.deepEqual(listDependencies(path, dependenciesFrom(path)), [])

  assert.equal(read(path, 'package.json'), first)
  assert.match(first, /^\{\r\n {2}"name": "shop",\r\n/)
  writeFileSync(join(path, 'package.json'), '{ "name": "shop", }')
  assert.throws(() => listDependencies(path, []), /package\.json is not valid JSON/)
})

test('a project uses the package manager of its workspace, unless it declares one', () => {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'holdfast-add-'))
  const app = join(scratch.path, 'app')
  mkdirSync(app)
  writeFileSync(join(scratch.path, 'pnpm-lock.yaml'), '')
  assert.equal(detectManager(app), 'pnpm')

  writeFileSync(join(app, 'package.json'), '{ "packageManager": "yarn@4.0.0" }')
  assert.equal(detectManager(app), 'yarn')
})

test('a new version reaches the packages and their peer, but no dependency', () => {
  const edit = setVersion(RUNTIME, '98.7.6')
  const count = (path: string) => edit(path, read(path)).match(/"98\.7\.6"/g)?.length

  assert.equal(count('packages/dev/package.json'), 2)
  assert.equal(count('package.json'), 1)
  assert.equal(count('package-lock.json'), 6)
  assert.equal(count('examples/recipes/prisma/package-lock.json'), 1)
})

test('the scope reaches references to the packages, but not the command or stored values', () => {
  const changed = `from 'NAME'; require("NAME/calls"); 'NAME-dev/sim'; node_modules/NAME/bin/holdfast.js`
  const kept = [
    `holdfast sim; vendor: 'holdfast'; '/holdfast/events'; vendor/holdfast/calls; holdfast-retry`,
    `const NAME = "holdfast-dev"; 'holdfast/routes'; the \`holdfast\` command`,
  ]

  assert.equal(
    applyScope('@acme', 'a.js', changed.replaceAll('NAME', 'holdfast')),
    changed.replaceAll('NAME', '@acme/holdfast'),
  )
  for (const text of kept) assert.equal(applyScope('@acme', 'a.js', text), text)
})

test('a published page has the commands and the marked passages for the registry', () => {
  const page = [
    '<!-- vendored -->\n\nCommit `vendor`.\n\n<!-- published: -->\n',
    'Then <!-- vendored -->pull.<!-- published: install `@SCOPE/holdfast-dev`. -->',
    'npm ci && npm run create -- ../shop --db sql\ncd ../shop',
  ]

  assert.equal(
    applyScope('@acme', 'a.md', page.join('\n')),
    'Then install `@acme/holdfast-dev`.\nnpm create @acme/holdfast -- shop --db sql\ncd shop',
  )
})

test('no published page assumes vendored packages', () => {
  const scaffolder = globSync('packages/create-holdfast/{,templates/*/}README.md')
  const pages = [...collectPackagedDocs(), ...scaffolder.map((path) => [path, read(path)] as const)]

  const found = pages.flatMap(([path, text]) => {
    const advice = findVendoringAdvice(path, applyScope('@acme', path, String(text)))
    return advice === undefined ? [] : [`${path}: ${advice}`]
  })

  assert.ok(findVendoringAdvice('install.md', read('docs/library/install.md')) !== undefined)
  assert.deepEqual(found, [], 'Mark these passages, as docs/contributing/releases.md shows.')
})

test('the documentation and the types call the same exports experimental', () => {
  const surface = [...sectionsOf(read('tools/surface/surface.txt'))]
  const linesOf = (title: string): readonly string[] =>
    surface.find(([heading]) => heading.startsWith(title))?.[1].match(/^\S+ \w+$/gm) ??
    assert.fail(title)
  const rows = [
    sectionsOf(read('docs/library/upgrades.md')).get('What is stable'),
    sectionsOf(read('docs/reference/support.md')).get('For services'),
  ].flatMap((section) => rowsOf(section ?? ''))
  const isListed = (name: string) => rows.some((row) => row.at(-1)?.includes(`\`${name}\``))
  // The entry point for clocks also exports the core's error, for browsers.
  const values = linesOf('Exported values').filter((line) => !line.endsWith('HoldfastError'))

  assert.deepEqual(
    linesOf('Experimental values'),
    values.filter((line) => line.split(' ').some(isListed)),
  )
})

test('hosted CI runs every stage and every part of `.ci/run`', () => {
  const names = read('.ci/run').match(/(?<=^all_\w+=\().+(?=\))/gm) ?? assert.fail()
  const hosted = read('.github/workflows/ci.yml').match(
    /(?<="(?:--full )?)\w+(?=")|(?<=run: \.ci\/run )\w+/g,
  )

  assert.deepEqual(hosted?.toSorted(), names.join(' ').split(' ').toSorted())
})
