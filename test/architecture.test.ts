/**
 * Checks the repository against the rules in ARCHITECTURE.md and STYLE.md.
 *
 * A rule that finds nothing may simply be broken. So each rule must apply to real files, and has examples that
 * it must reject and similar examples that it must accept.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { dirname } from 'node:path/posix'
import { test } from 'node:test'
import * as determinism from './architecture/determinism.ts'
import { devNamesNoFrameworkTable } from './architecture/framework-sql.ts'
import * as imports from './architecture/imports.ts'
import { DEV, findViolations, type Rule, RUNTIME } from './architecture/rule.ts'
import { codeOf, commentsOf, importsOf, read, type Source } from './architecture/source.ts'
import * as style from './architecture/style.ts'

const layers = imports.parseLayers(readFileSync('ARCHITECTURE.md', 'utf8'))
const repository = read(
  '{packages/*/src,test,examples,tools,bench,docs}/**/*.{ts,js,mjs,md,sql}',
  'packages/*/bin/*',
  '*.md',
  '.ci/*',
)

/** A made-up file with a valid header, so that only the given lines can violate a rule. */
function file(path: string, ...lines: readonly string[]): Source {
  return { path, text: ['/**', ' * An example file.', ' */', ...lines, ''].join('\n') }
}

const runtime = (path: string, ...lines: string[]): Source => file(`${RUNTIME}/${path}`, ...lines)
const dev = (path: string, ...lines: string[]): Source => file(`${DEV}/${path}`, ...lines)

/** One file, or several that are checked together. */
type Example = Source | readonly Source[]

interface RuleTest {
  readonly rule: Rule
  readonly rejects: readonly Example[]
  readonly accepts: readonly Example[]
}

const [retiredTerm = ''] = style.RETIRED_TERMS

const ruleTests: Readonly<Record<string, RuleTest>> = {
  'imports follow the layers': {
    rule: imports.importsFollowLayers(layers),
    rejects: [
      runtime('model/a.ts', "import { x } from '../host/index.ts'"),
      runtime('db/a.ts', "import type { X } from '../execution/index.ts'"),
      runtime('cli/a.ts', "await import('../unlisted/index.ts')"),
      runtime('host/a.ts', "import { x } from '../index.ts'"),
      dev('map/a.ts', "import { x } from '../sim/index.ts'"),
    ],
    accepts: [
      runtime('host/a.ts', "export { edge } from '../model/index.ts'"),
      runtime('db/a.test.ts', "import { x } from '../adapters/index.ts'"),
      runtime('index.ts', "export { x } from './cli/index.ts'"),
      dev('sim/a.ts', "import { x } from '../map/index.ts'"),
    ],
  },
  'every top-level folder is listed in ARCHITECTURE.md': {
    rule: imports.foldersAreListed(layers),
    rejects: [runtime('unlisted/index.ts'), dev('model/index.ts')],
    accepts: [runtime('calls/model/edge.ts'), runtime('index.ts'), dev('map/index.ts')],
  },
  'the core imports no feature': {
    rule: imports.coreImportsNoFeature,
    rejects: [
      runtime('host/a.ts', "import { ALL_TABLES } from '../features/index.ts'"),
      runtime('rpc/server/a.ts', "import type { X } from '../../features/workflows/index.ts'"),
      runtime('host/a.ts', "await import('../adapters/index.ts')"),
    ],
    accepts: [
      runtime('host/a.ts', "import type { Workflow } from '../model/index.ts'"),
      runtime('adapters/a.ts', "import { ALL_TABLES } from '../features/index.ts'"),
    ],
  },
  'a feature imports only the features listed before it': {
    rule: imports.subfoldersFollowLayers(`${RUNTIME}/features`, layers),
    rejects: [
      runtime('features/leaders/a.ts', "import { x } from '../reconciliation/index.ts'"),
      runtime('features/workflows/a.ts', "import { ALL_TABLES } from '../index.ts'"),
      runtime('features/a.ts'),
    ],
    accepts: [
      runtime('features/sharding/moves/a.ts', "import { x } from '../../workflows/index.ts'"),
    ],
  },
  'imports inside the simulator follow its layers': {
    rule: imports.subfoldersFollowLayers(`${DEV}/sim`, layers),
    rejects: [
      dev('sim/kernel/a.ts', "import { x } from '../network/links.ts'"),
      dev('sim/checks/verdict/a.ts', "import type { X } from '../../run/options.ts'"),
      dev('sim/explain/a.ts', "import { x } from '../index.ts'"),
      dev('sim/unlisted/a.ts'),
      dev('sim/a.ts'),
    ],
    accepts: [
      dev('sim/run/a.ts', "import { x } from '../kernel/faults/fault.ts'"),
      dev('sim/node/patch/a.ts', "import { x } from '../loader/compile.ts'"),
      dev('sim/kernel/a.ts', "import { x } from '../../tokens/index.ts'"),
      dev('sim/kernel/a.test.ts', "import { x } from '../run/simulate.ts'"),
      dev('sim/index.ts', "export { x } from './run/simulate.ts'"),
    ],
  },
  'a folder is imported only through its index.ts': {
    rule: imports.foldersAreImportedThroughIndex,
    rejects: [
      runtime('rpc/client/a.ts', "import { edge } from '../../model/edge.ts'"),
      runtime('index.ts', "export { edge } from './model/edge.ts'"),
      runtime('cli/a.ts', "import { x } from '../adapters/redis/redis.ts'"),
      dev('cli/a.ts', "import type { X } from '../sim/run.ts'"),
      [
        runtime('features/workflows/index.ts'),
        runtime('features/schedules/a.ts', "import { x } from '../workflows/store.ts'"),
      ],
    ],
    accepts: [
      runtime('rpc/client/a.ts', "import { x } from '../protocol/headers.ts'"),
      runtime('rpc/client/a.ts', "import { edge } from '../../model/index.ts'"),
      runtime('db/a.ts', "import { x } from '../base/errors/index.ts'"),
      runtime('node.ts', "export { x } from './adapters/redis/redis.ts'"),
    ],
  },
  'an index.ts contains only named re-exports': {
    rule: imports.indexFilesOnlyReExport,
    rejects: [
      runtime('rpc/index.ts', "export * from './a.ts'"),
      dev('map/index.ts', 'export const port = 80'),
      runtime('index.ts', "import './start.ts'"),
    ],
    accepts: [runtime('rpc/index.ts', 'export {', '  a, // why', "  type A } from './a.ts'")],
  },
  'the runtime never imports holdfast-dev, which uses only two of its entry points': {
    rule: imports.packagesStaySeparate,
    rejects: [
      runtime('cli/a.ts', "import type { X } from 'holdfast-dev/sim'"),
      runtime('cli/a.ts', "import { x } from '../../../dev/src/sim/index.ts'"),
      dev('sim/a.ts', "import { x } from '../../../holdfast/src/model/index.ts'"),
      dev('sim/a.ts', "import { serve } from 'holdfast/services'"),
    ],
    accepts: [
      dev(
        'sim/a.ts',
        "import { edge } from 'holdfast/services'",
        "import { x } from 'holdfast/internal'",
      ),
      runtime('rpc/a.test.ts', "import { simulate } from 'holdfast-dev/sim'"),
    ],
  },
  'the runtime imports third-party packages only in adapters and cli': {
    rule: imports.thirdPartyImportsStayInAdapters,
    rejects: [
      runtime('rpc/a.ts', "import { Pool } from 'undici'"),
      runtime('telemetry/a.ts', "const api = await import('@opentelemetry/api')"),
      runtime('model/a.ts', "import { Cron } from 'croner'"),
    ],
    accepts: [
      runtime('adapters/a.ts', "import { Pool } from 'undici'"),
      runtime('model/a.test.ts', "import { z } from 'zod'"),
      runtime('model/a.ts', "// import { z } from 'zod'"),
      dev('map/a.ts', "import { layout } from '@dagrejs/dagre'"),
    ],
  },
  'there are no import cycles, including type-only ones': {
    rule: imports.importsHaveNoCycles,
    rejects: [
      [
        dev('sim/a.ts', "import { b } from './b.ts'"),
        dev('sim/b.ts', "export { c } from './c.ts'"),
        dev('sim/c.ts', "import type { A } from './a.ts'"),
      ],
    ],
    accepts: [
      [
        dev('sim/a.ts', "import { b } from './b.ts'", "import { c } from './c.ts'"),
        dev('sim/b.ts', "import { c } from './c.ts'"),
        dev('sim/c.ts'),
      ],
    ],
  },
  'the development tools name no table of the framework': {
    rule: devNamesNoFrameworkTable,
    rejects: [
      dev('sim/run/a.ts', 'server.peek(`select id from hf.workflow where ${condition}`)'),
      dev('cli/a.ts', String.raw`const POLL = /^delete from hf\.workflow/`),
      dev('sim/database/a.ts', String.raw`const LOCKS = /\bhf\.(?:fence|accept_token)/`),
    ],
    accepts: [
      dev('sim/database/a.ts', String.raw`const FRAMEWORK = /\bhf\./`, "name.startsWith('hf.')"),
      dev('sim/run/a.ts', '// The rows of `hf.workflow`.'),
      dev('sim/run/a.test.ts', "server.peek('select id from hf.workflow')"),
      runtime('db/a.ts', "database.query('select name from hf.lease')"),
    ],
  },
  'only designated folders use files, sockets and the process': {
    rule: determinism.ioStaysInIoFolders,
    rejects: [
      runtime('db/a.ts', "import { readFileSync } from 'node:fs'"),
      runtime('db/a.ts', 'const url = process.env.DATABASE_URL'),
      runtime('rpc/a.ts', 'await fetch(url)'),
      runtime('model/a.ts', 'const line = `${process.pid}`'),
      dev('sim/a.ts', 'console.log(edge)'),
    ],
    accepts: [
      runtime('host/a.ts', "import { readFileSync } from 'node:fs'"),
      runtime('db/a.ts', "import { createHash } from 'node:crypto'", 'work.process.stop()'),
      runtime('db/a.ts', '// Unlike process.env, this does not change.', "log('fetch(url)')"),
      dev('sim/a.ts', 'process.name'),
    ],
  },
  'time, timers and randomness come from the World': {
    rule: determinism.timeAndRandomnessComeFromWorld,
    rejects: [
      runtime('rpc/a.ts', 'const at = Date.now()'),
      runtime('rpc/a.ts', 'const at = new Date(0)'),
      runtime('policy/a.ts', 'setTimeout(run, 5)'),
      runtime('rpc/a.ts', 'const signal = AbortSignal.timeout(5)'),
      runtime('rpc/a.ts', 'const id = `${crypto.randomUUID()}`'),
      dev('map/a.ts', 'const random = Math.random'),
    ],
    accepts: [
      runtime('base/world/a.ts', 'const at = Date.now()'),
      runtime('rpc/a.ts', '/* not Date.now() */ const re = /Date.now()/', "log('Math.random')"),
      dev('sim/a.ts', 'globalThis.setTimeout = later'),
    ],
  },
  'unit tests use no real timers or sockets': {
    rule: determinism.testsUseNoRealTimeOrNetwork,
    rejects: [
      runtime('rpc/a.test.ts', 'await new Promise((resolve) => setTimeout(resolve, 50))'),
      file('test/failures/a.test.ts', "import { setTimeout } from 'node:timers/promises'"),
      file('test/a.test.ts', "import { createServer } from 'node:http'"),
    ],
    accepts: [
      file('test/chaos/a.test.ts', 'setTimeout(kill, 50)'),
      file('test/conformance/a.test.ts', "import { createServer } from 'node:http'"),
      runtime('rpc/a.test.ts', 'world.timers.after(50, run)'),
      file('test/a.test.ts', "import { setImmediate } from 'node:timers/promises'"),
    ],
  },
  'beforeEach and afterEach are inside a suite': {
    rule: determinism.hooksAreInsideSuites,
    rejects: [file('test/a.test.ts', 'beforeEach(() => clear())')],
    accepts: [file('test/a.test.ts', "describe('a', () => {", '  beforeEach(() => clear())', '})')],
  },
  'there is at most one retired term per 1,000 lines': {
    rule: style.retiredTermsAreRare,
    rejects: [
      file('docs/a.md', `The ${retiredTerm}.`),
      runtime('rpc/a.ts', `const ${retiredTerm}Count = 1`),
      runtime(`rpc/${retiredTerm}.ts`),
      file('docs/a.md', retiredTerm, retiredTerm, '\n'.repeat(1_900)),
    ],
    accepts: [
      file('docs/a.md', `x${retiredTerm}`),
      file('docs/a.md', retiredTerm, '\n'.repeat(1_000)),
    ],
  },
  'a source file starts with a header comment': {
    rule: style.filesHaveHeaders,
    rejects: [
      { path: `${RUNTIME}/rpc/a.ts`, text: "import { x } from './x.ts'\n" },
      { path: `${RUNTIME}/rpc/a.ts`, text: '/** Edge */\nexport const x = 1\n' },
      { path: `${DEV}/map/a.ts`, text: '// An example file.\n' },
    ],
    accepts: [runtime('rpc/a.ts'), { path: `${RUNTIME}/rpc/a.test.ts`, text: 'test()\n' }],
  },
  'every export is documented': {
    rule: style.exportsAreDocumented,
    rejects: [
      runtime('rpc/a.ts', '', 'const y = 1', 'export function x(): void {}'),
      runtime('rpc/a.ts', '', '/** X */', 'export interface X {}'),
      dev('map/a.ts', '/** Describes y. */', 'const y = 1', 'export class X {}'),
    ],
    accepts: [
      runtime('rpc/a.ts', 'export const x = 1'),
      runtime('rpc/a.ts', '/** The port. @throws HF_X */', 'export const x = 1'),
      runtime('rpc/a.ts', '/** Does x. */', 'export function x(): void', 'export function x() {}'),
      runtime(
        'rpc/a.ts',
        '/**',
        ' * Two',
        ' * lines.',
        ' *',
        ' * @see y',
        ' */',
        'export type X = 1',
      ),
    ],
  },
  'a comment about unfinished work cites an issue': {
    rule: style.unfinishedWorkCitesAnIssue,
    rejects: [runtime('rpc/a.ts', '// FIXME'), file('test/a.ts', 'x() // TODO: finish')],
    accepts: [runtime('rpc/a.ts', '// TODO #12: shorter', "log('FIXME')")],
  },
  'there are no default exports': {
    rule: style.exportsAreNamed,
    rejects: [file('test/a.ts', 'export default x'), dev('map/a.ts', 'export { x as default }')],
    accepts: [runtime('rpc/a.ts', '// export default is banned', 'export const standard = 1')],
  },
  'a file is named after what it contains': {
    rule: style.fileNamesAreSpecific,
    rejects: [runtime('rpc/utils.ts'), file('test/helpers/a.ts'), runtime('db/pool-manager.ts')],
    accepts: [runtime('rpc/commonality.ts'), file('docs/failures/shared-database.md')],
  },
  "no file contains a path of its author's machine": {
    rule: style.pathsArePortable,
    rejects: [
      file('docs/a.md', ['see ', 'root', 'notes'].join('/')),
      runtime('rpc/a.ts', ["const at = '", 'tmp', "x'"].join('/')),
    ],
    accepts: [file('docs/a.md', 'a net/work/path', 'rm /tmp/x')],
  },
}

for (const [name, { rule, rejects, accepts }] of Object.entries(ruleTests)) {
  test(name, () => {
    assert.equal(findViolations(rule, repository).join('\n'), '')
  })

  test(`the rule applies to real files and can fail: ${name}`, () => {
    const folders = new Set(repository.filter(rule.appliesTo).map(({ path }) => dirname(path)))
    assert.ok(folders.size >= 10, `The rule applies to files in only ${folders.size} folders.`)
    for (const example of rejects)
      assert.notDeepEqual(findViolations(rule, [example].flat()), [], JSON.stringify(example))
    for (const example of accepts) assert.deepEqual(findViolations(rule, [example].flat()), [])
  })
}

test('ARCHITECTURE.md lists the layers of both packages, and each of them exists', () => {
  assert.equal(layers.get(`${RUNTIME}/base`), 0)
  assert.equal(layers.get(`${DEV}/platform`), 0)
  assert.equal(layers.get(`${DEV}/sim/kernel`), 0)
  assert.deepEqual(
    [...layers.keys()].filter((folder) => !existsSync(folder)),
    [],
  )
})

test('the runtime has at most 13 top-level folders', () => {
  const folders = [...layers.keys()].filter((folder) => dirname(folder) === RUNTIME)

  assert.ok(folders.length <= 13, folders.join('\n'))
})

test('the main module exports at most 120 names, including types', () => {
  // It contains only named re-exports, because it is an index.ts.
  const lists = codeOf(readFileSync(`${RUNTIME}/index.ts`, 'utf8')).match(/(?<=\{)[^}]+/g) ?? []
  const names = lists.flatMap((list) => list.split(',')).filter((name) => name.trim() !== '')

  assert.ok(names.length > 0 && names.length <= 120, `It exports ${names.length} names.`)
})

test('code, comments and imports are extracted without changing positions', () => {
  const text = [
    "import { a } from './a.ts' // from './b.ts'",
    'const re = /[/\'"]/g, half = total / 2 / n',
    "const url = 'http://host' + `//${Date.now()} ${'`'}`",
    '/* one\n   two */ done()',
  ].join('\n')

  assert.deepEqual(importsOf(text), ['./a.ts'])
  assert.match(codeOf(text), /half = total \/ 2 \/ n/)
  assert.match(codeOf(text), /Date\.now\(\)/)
  assert.doesNotMatch(codeOf(text), /host|two|from '\.\/b/)
  assert.match(commentsOf(text), /from '\.\/b\.ts'[\s\S]*two/)
  assert.doesNotMatch(commentsOf(text), /host|done|Date/)
  assert.equal(codeOf(text).length, text.length)
  assert.equal(commentsOf(text).length, text.length)
})
