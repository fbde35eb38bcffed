/**
 * Checks that `connect` reaches no code that runs work. Imports of types and dynamic imports count.
 *
 * Of the engines' folders, a client needs only the declarations of the tables, and the statements that insert, read and
 * change rows. Everything else there imports one of the parts below, or is imported only by them.
 */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path/posix'
import { test } from 'node:test'
import { importsOf } from './source.ts'

const CORE = 'src/core'

const ENGINES = [
  'queue/{worker,claimer,claim,heartbeat,poll,purge,function-runner,retries}.ts',
  'transaction/{handler-scope,idempotent-transaction,prepare-context}.ts',
  'events/{consumer,delivery,relay,transport}/*.ts',
  'jobs/{engine,worker,attempt,fenced-commit,lease,scheduler,schedule-store}.ts',
  'workflows/{engine,run,replay,requests,planner,outcomes,steps,children,store}.ts',
  'runtime/attempt-scope.ts',
  'worker/**/*.ts',
]

/** Returns each file that `entry` reaches, with the file that imports it first. */
function findReached(entry: string): ReadonlyMap<string, string> {
  const importers = new Map([[entry, '']])
  // A map's iterator also visits the entries that are added along the way.
  for (const path of importers.keys())
    for (const specifier of importsOf(readFileSync(path, 'utf8')))
      if (specifier.startsWith('.')) importers.getOrInsert(join(dirname(path), specifier), path)
  return importers
}

function findEngines(entry: string): readonly string[] {
  const reached = findReached(entry)
  return globSync(ENGINES.map((pattern) => `${CORE}/${pattern}`))
    .filter((path) => reached.has(path))
    .map((path) => `${reached.get(path)} imports ${path}`)
}

test('connect reaches no code that runs work', () => {
  assert.deepEqual(findEngines(`${CORE}/client/connect.ts`), [])
})

test('a worker reaches every part that the rule names', () => {
  const reached = findReached(`${CORE}/worker/start-worker.ts`)
  const named = ENGINES.flatMap((pattern) => {
    const [, before = pattern, names = '', after = ''] = /(.*)\{(.*)\}(.*)/.exec(pattern) ?? []
    return names.split(',').map((name) => `${CORE}/${before}${name}${after}`)
  })

  assert.deepEqual(
    named.filter((pattern) => !globSync(pattern).some((path) => reached.has(path))),
    [],
  )
})
