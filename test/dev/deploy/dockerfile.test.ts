/** Tests which projects get a Dockerfile, and what it copies. `npm run test:package` builds and runs it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import runtime from '../../../package.json' with { type: 'json' }
import { generateDockerfile } from '../../../packages/dev/src/deploy/index.ts'

type Files = Readonly<Record<string, object | string>>

const BUILD = { scripts: { build: 'tsc' } }

function generate(files: Files, entry = 'main.ts'): string {
  const all: Files = { 'main.ts': '', 'package.json': {}, ...files }
  const read = (path: string): string | undefined => {
    const content = all[path]
    return typeof content === 'object' ? JSON.stringify(content) : content
  }
  return generateDockerfile(read, entry).files['Dockerfile'] ?? ''
}

const copiedFor = (files: Files) => generate(files).match(/(?<=^COPY \[")[^"]+/gm)

const imagesFor = (files: Files) => generate(files).match(/(?<=^FROM )node:\S+/gm)

const npm = (packages = {}, manifest = {}): Files => ({
  'package.json': manifest,
  'package-lock.json': { packages },
})

const pnpm = (lock = {}, manifest = {}): Files => ({
  'package.json': { packageManager: 'pnpm@12.1.0+sha512.abc', ...manifest },
  'pnpm-lock.yaml': `---\npackages: {}\n---\n${JSON.stringify(lock)}`,
})

test('npm gets the tarballs of development dependencies only for a build', () => {
  const packages = { a: { resolved: 'file:a.tgz' }, b: { resolved: 'file:b.tgz', dev: true } }
  assert.deepEqual(copiedFor(npm(packages)), ['a.tgz', 'package-lock.json'])
  assert.deepEqual(copiedFor(npm(packages, BUILD)), ['a.tgz', 'b.tgz', 'package-lock.json'])
})

test('a dependency from git is installed in an image that has git, and runs in a small one', () => {
  const withGit = ['node:26', 'node:26-slim', 'node:26-slim']

  assert.deepEqual(imagesFor(npm({ a: { resolved: 'git+https://git.example/a.git#1' } })), withGit)
  assert.deepEqual(imagesFor(pnpm({ packages: { a: { resolution: { type: 'git' } } } })), withGit)
  assert.ok(imagesFor(npm())?.every((image) => image === 'node:26-slim'))
})

test('npm omits optional dependencies unless one has native code', () => {
  assert.match(generate(npm()), /--omit=dev --omit=optional$/m)
  assert.match(generate(npm({ native: { optional: true, os: ['linux'] } })), /--omit=dev$/m)
})

test('pnpm gets its version, settings, patches and tarballs, even next to a lock file of npm', () => {
  const files = {
    ...npm(),
    ...pnpm({ packages: { a: { resolution: { tarball: 'file:a.tgz' } } } }),
    'pnpm-workspace.yaml': 'patchedDependencies: { b: b.patch }',
  }
  assert.deepEqual(copiedFor(files), ['a.tgz', 'b.patch', 'pnpm-lock.yaml', 'pnpm-workspace.yaml'])
  assert.match(generate(files), /pnpm@12\.1\.0$/m)
})

test('the entry point must exist, unless the build can write it', () => {
  assert.throws(() => generate(npm(), 'dist/main.js'), /dist\/main.js does not exist/)
  assert.throws(() => generate(npm({}, BUILD), 'other.ts'), /other.ts does not exist/)
  assert.match(generate(npm({}, BUILD), 'dist/main.js'), /test -f dist\/main.js/)
})

test('a project that the image cannot install is rejected', () => {
  const cases: readonly (readonly [Files, RegExp])[] = [
    [{}, /package-lock.json is missing/],
    [{ 'yarn.lock': '' }, /it uses yarn/],
    [npm({}, { packageManager: 'bun@1.3.0' }), /it uses bun/],
    [{ ...pnpm(), ...npm() }, /several lock files/],
    [npm({}, { devDependencies: { [runtime.name]: '' } }), /development dependency/],
    [npm({}, { scripts: { postinstall: 'patch-package' } }), /`postinstall` script/],
    [npm({ a: { resolved: 'file:../a.tgz' } }), /outside the project/],
    [npm({ a: { resolved: 'lib', link: true } }), /lib is a linked folder/],
    [{ ...pnpm(), 'pnpm-lock.yaml': 'a: [' }, /pnpm-lock.yaml is invalid/],
    [pnpm({}, { packageManager: undefined }), /exact version of pnpm/],
    [pnpm({ importers: { '.': {}, lib: {} } }), /lib is a linked folder/],
    [pnpm({ importers: { '.': { dependencies: { a: { version: 'link:lib' } } } } }), /lib is a/],
    [pnpm({ packages: { a: { resolution: { directory: 'lib' } } } }), /lib is a linked folder/],
  ]
  for (const [files, message] of cases)
    assert.throws(() => generate(files), { code: 'HF_USAGE', message })
})
