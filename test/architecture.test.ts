/**
 * Checks the repository against the rules in ARCHITECTURE.md and STYLE.md.
 *
 * A rule that finds nothing may simply be broken. So each rule must apply to real files, and has examples that
 * it must reject and similar examples that it must accept.
 */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { dirname } from 'node:path/posix'
import { test } from 'node:test'
import * as determinism from './architecture/determinism.ts'
import { devNamesNoFrameworkTable } from './architecture/framework-sql.ts'
import * as imports from './architecture/imports.ts'
import { DEV, findViolations, type Rule, RUNTIME } from './architecture/rule.ts'
import { codeOf, commentsOf, importsOf, read, type Source } from './architecture/source.ts'
import * as style from './architecture/style.ts'

const maps = ['ARCHITECTURE.md', 'docs/contributing/source-map.md']
const layers = imports.parseLayers(maps.map((path) => readFileSync(path, 'utf8')).join('\n'))
const repository = read(
  '{src,packages/*/src,test,examples,tools,bench,docs}/**/*.{ts,js,mjs,md,sql}',
  '{bin,packages/*/bin}/*',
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
      runtime('core/jobs/a.ts', "import { x } from '../../services/host/host.ts'"),
      runtime('core/db/a.ts', "import type { X } from '../../calls/model/edge.ts'"),
      runtime('core/model/a.ts', "export type { Call } from '../../calls/model/call.ts'"),
      runtime('core/model/a.ts', "type X = import('../../calls/model/call.ts').Call"),
      runtime('core/model/a.ts', "declare module '../../calls/model/call.ts' {}"),
      runtime('core/db/a.ts', "await import('../../extensions/citus/open-citus.ts')"),
      runtime('core/client/open-database.ts', "await import('../../extensions/quorum/quorum.ts')"),
      runtime('console/a.ts', "import type { System } from '../services/model/system.ts'"),
      runtime('services/a.ts', "import { x } from '../extensions/leaders/election.ts'"),
      runtime('extensions/leaders/declarations/a.ts', "import { x } from '../election.ts'"),
      runtime('extensions/leaders/a.ts', "import { x } from './commands/leaders.ts'"),
      runtime('cli/a.ts', "await import('../unlisted/a.ts')"),
      runtime('services/a.ts', "import { x } from '../index.ts'"),
      dev('map/a.ts', "import { x } from '../sim/index.ts'"),
    ],
    accepts: [
      runtime('services/a.ts', "import { x } from '../extensions/leaders/declarations/leader.ts'"),
      runtime('extensions/leaders/commands/a.ts', "import { x } from '../../../cli/output.ts'"),
      runtime(
        'core/client/open-database.ts',
        "await import('../../extensions/citus/open-citus.ts')",
      ),
      runtime('calls/model/a.ts', "declare module '../../core/model/handler.ts' {}"),
      runtime('core/db/a.test.ts', "import { x } from '../../serve/serve.ts'"),
      runtime('index.ts', "export { x } from './core/model/jobs/job.ts'"),
      dev('sim/a.ts', "import { x } from '../map/index.ts'"),
    ],
  },
  'every top-level folder is listed in ARCHITECTURE.md': {
    rule: imports.foldersAreListed(layers),
    rejects: [runtime('unlisted/a.ts'), dev('model/index.ts')],
    accepts: [runtime('calls/model/edge.ts'), runtime('index.ts'), dev('map/index.ts')],
  },
  'the core loads Citus only with import()': {
    rule: imports.citusIsLoadedOnDemand,
    rejects: [
      "import { x } from '../../extensions/citus/open-citus.ts'",
      "import type { X } from '../../extensions/citus/open-citus.ts'",
      "import '../../extensions/citus/open-citus.ts'",
      "declare module '../../extensions/citus/open-citus.ts' {}",
    ].map((line) => runtime('core/client/open-database.ts', line)),
    accepts: [
      runtime(
        'core/client/open-database.ts',
        "await import('../../extensions/citus/open-citus.ts')",
      ),
    ],
  },
  'imports inside the core follow its layers': {
    rule: imports.subfoldersFollowLayers(`${RUNTIME}/core`, layers),
    rejects: [
      runtime('core/queue/a.ts', "import type { X } from '../jobs/attempt.ts'"),
      runtime('core/queue/a.ts', "declare module '../jobs/attempt.ts' {}"),
      runtime('core/unlisted/a.ts'),
      runtime('core/a.ts'),
    ],
    accepts: [runtime('core/workflows/a.ts', "import { x } from '../jobs/attempt.ts'")],
  },
  'an extension imports only the extensions listed before it': {
    rule: imports.subfoldersFollowLayers(`${RUNTIME}/extensions`, layers),
    rejects: [
      runtime('extensions/leaders/a.ts', "import { x } from '../reconciliation/run.ts'"),
      runtime('extensions/a.ts'),
    ],
    accepts: [
      runtime('extensions/sharding/moves/a.ts', "import { x } from '../../leaders/tables.ts'"),
      runtime('extensions/leaders/a.ts', "import { x } from '../reconciliation/declarations/a.ts'"),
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
  'a folder of the development tools is imported only through its index.ts': {
    rule: imports.foldersAreImportedThroughIndex,
    rejects: [
      dev('cli/a.ts', "import type { X } from '../sim/run.ts'"),
      [dev('cli/dev/index.ts'), dev('cli/sim/a.ts', "import { x } from '../dev/watch.ts'")],
    ],
    accepts: [
      dev('cli/sim/a.ts', "import { x } from '../dev/watch.ts'"),
      dev('cli/a.ts', "import { x } from '../sim/index.ts'"),
    ],
  },
  'an index.ts contains only named re-exports': {
    rule: imports.indexFilesOnlyReExport,
    rejects: [
      runtime('calls/index.ts', "export * from './a.ts'"),
      dev('map/index.ts', 'export const port = 80'),
      runtime('index.ts', "import './start.ts'"),
    ],
    accepts: [runtime('calls/index.ts', 'export {', '  a, // why', "  type A } from './a.ts'")],
  },
  'the runtime never imports holdfast-dev, which uses only some of its entry points': {
    rule: imports.packagesStaySeparate,
    rejects: [
      runtime('cli/a.ts', "import type { X } from 'holdfast-dev/sim'"),
      runtime('cli/a.ts', "import { x } from '../../packages/dev/src/sim/index.ts'"),
      dev('sim/a.ts', "import { x } from '../../../../src/core/model/schema.ts'"),
      dev('sim/a.ts', "import { x } from 'holdfast/kafka'"),
    ],
    accepts: [
      dev(
        'sim/a.ts',
        "import { edge } from 'holdfast/services'",
        "import { x } from 'holdfast/internal'",
      ),
      runtime('calls/a.test.ts', "import { simulate } from 'holdfast-dev/sim'"),
    ],
  },
  'the runtime imports a third-party package only in the folder that adapts it': {
    rule: imports.thirdPartyImportsStayInAdapters,
    rejects: [
      runtime('calls/a.ts', "import { Pool } from 'undici'"),
      runtime('core/telemetry/a.ts', "const api = await import('@opentelemetry/api')"),
      runtime('core/model/a.ts', "import { Cron } from 'croner'"),
    ],
    accepts: [
      runtime('calls/http/a.ts', "import { Pool } from 'undici'"),
      runtime('core/model/a.test.ts', "import { z } from 'zod'"),
      runtime('core/model/a.ts', "// import { z } from 'zod'"),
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
      [
        dev('sim/a.ts', "import type { B } from './b.ts'"),
        dev('sim/b.ts', "declare module './a.ts' {}"),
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
      runtime('core/db/a.ts', "database.query('select name from hf.lease')"),
    ],
  },
  'only designated folders use files, sockets and the process': {
    rule: determinism.ioStaysInIoFolders,
    rejects: [
      runtime('core/db/a.ts', "import { readFileSync } from 'node:fs'"),
      runtime('core/db/a.ts', 'const url = process.env.DATABASE_URL'),
      runtime('calls/a.ts', 'await fetch(url)'),
      runtime('core/model/a.ts', 'const line = `${process.pid}`'),
      dev('sim/a.ts', 'console.log(edge)'),
    ],
    accepts: [
      runtime('serve/a.ts', "import { readFileSync } from 'node:fs'"),
      runtime('core/db/a.ts', "import { createHash } from 'node:crypto'", 'work.process.stop()'),
      runtime('core/db/a.ts', '// Unlike process.env, this does not change.', "log('fetch(url)')"),
      dev('sim/a.ts', 'process.name'),
    ],
  },
  'time, timers and randomness come from the World': {
    rule: determinism.timeAndRandomnessComeFromWorld,
    rejects: [
      runtime('calls/a.ts', 'const at = Date.now()'),
      runtime('calls/a.ts', 'const at = new Date(0)'),
      runtime('calls/policy/a.ts', 'setTimeout(run, 5)'),
      runtime('calls/a.ts', 'const signal = AbortSignal.timeout(5)'),
      runtime('calls/a.ts', 'const id = `${crypto.randomUUID()}`'),
      dev('map/a.ts', 'const random = Math.random'),
    ],
    accepts: [
      runtime('core/base/world/a.ts', 'const at = Date.now()'),
      runtime('calls/a.ts', '/* not Date.now() */ const re = /Date.now()/', "log('Math.random')"),
      dev('sim/a.ts', 'globalThis.setTimeout = later'),
    ],
  },
  'unit tests use no real timers or sockets': {
    rule: determinism.testsUseNoRealTimeOrNetwork,
    rejects: [
      runtime('calls/a.test.ts', 'await new Promise((resolve) => setTimeout(resolve, 50))'),
      file('test/failures/a.test.ts', "import { setTimeout } from 'node:timers/promises'"),
      file('test/a.test.ts', "import { createServer } from 'node:http'"),
    ],
    accepts: [
      file('test/chaos/a.test.ts', 'setTimeout(kill, 50)'),
      file('test/conformance/a.test.ts', "import { createServer } from 'node:http'"),
      runtime('calls/a.test.ts', 'world.timers.after(50, run)'),
      file('test/a.test.ts', "import { setImmediate } from 'node:timers/promises'"),
    ],
  },
  'each invariant has a unique name': {
    rule: style.invariantsHaveUniqueNames,
    rejects: [
      runtime('core/a.ts', ' *   R1. A retry waits.'),
      [
        runtime('core/a.ts', ' *   a-retry-waits: It does.'),
        dev('sim/a.ts', ' *   a-retry-waits: So does this.'),
      ],
    ],
    accepts: [runtime('core/a.ts', ' *   a-retry-waits: It does.', '// See a-retry-waits.')],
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
      runtime('calls/a.ts', `const ${retiredTerm}Count = 1`),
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
      { path: `${RUNTIME}/calls/a.ts`, text: "import { x } from './x.ts'\n" },
      { path: `${RUNTIME}/calls/a.ts`, text: '/** Edge */\nexport const x = 1\n' },
      { path: `${DEV}/map/a.ts`, text: '// An example file.\n' },
    ],
    accepts: [runtime('calls/a.ts'), { path: `${RUNTIME}/calls/a.test.ts`, text: 'test()\n' }],
  },
  'every export is documented': {
    rule: style.exportsAreDocumented,
    rejects: [
      runtime('calls/a.ts', '', 'const y = 1', 'export function x(): void {}'),
      runtime('calls/a.ts', '', '/** X */', 'export interface X {}'),
      dev('map/a.ts', '/** Describes y. */', 'const y = 1', 'export class X {}'),
    ],
    accepts: [
      runtime('calls/a.ts', 'export const x = 1'),
      runtime('calls/a.ts', '/** The port. @throws HF_X */', 'export const x = 1'),
      runtime(
        'calls/a.ts',
        '/** Does x. */',
        'export function x(): void',
        'export function x() {}',
      ),
      runtime(
        'calls/a.ts',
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
    rejects: [runtime('calls/a.ts', '// FIXME'), file('test/a.ts', 'x() // TODO: finish')],
    accepts: [runtime('calls/a.ts', '// TODO #12: shorter', "log('FIXME')")],
  },
  'there are no default exports': {
    rule: style.exportsAreNamed,
    rejects: [file('test/a.ts', 'export default x'), dev('map/a.ts', 'export { x as default }')],
    accepts: [runtime('calls/a.ts', '// export default is banned', 'export const standard = 1')],
  },
  'a file is named after what it contains': {
    rule: style.fileNamesAreSpecific,
    rejects: [
      runtime('calls/utils.ts'),
      file('test/helpers/a.ts'),
      runtime('core/db/pool-manager.ts'),
    ],
    accepts: [runtime('calls/commonality.ts'), file('docs/failures/shared-database.md')],
  },
  'tests are filed by subject': {
    rule: style.testsAreFiledBySubject,
    rejects: [
      file('test/calls/regressions/a.test.ts'),
      file('test/console/cases/rig.ts'),
      runtime('calls/cases/a.test.ts'),
    ],
    accepts: [file('test/calls/edge-cases/a.test.ts'), dev('cli/sim/regressions.test.ts')],
  },
  "no file contains a path of its author's machine": {
    rule: style.pathsArePortable,
    rejects: [
      file('docs/a.md', ['see ', 'root', 'notes'].join('/')),
      runtime('calls/a.ts', ["const at = '", 'tmp', "x'"].join('/')),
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
  assert.equal(layers.get(`${RUNTIME}/core/base`), 0)
  assert.equal(layers.get(`${DEV}/platform`), 0)
  assert.equal(layers.get(`${DEV}/sim/kernel`), 0)
  assert.deepEqual(
    [...layers.keys()].filter((folder) => globSync(folder).length === 0),
    [],
  )
})

test('the runtime has at most 7 top-level folders', () => {
  const folders = [...layers.keys()].filter((folder) => dirname(folder) === RUNTIME)

  assert.ok(folders.length <= 7, folders.join('\n'))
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
