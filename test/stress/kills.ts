/**
 * Crash-consistency test: checks that an embedded database reopens with all acknowledged data,
 * wherever its process was killed.
 *
 * `kill -9` leaves the files as they were after some system call. A kill at a random time rarely
 * falls between two closely spaced calls, so this test tries every such point.
 *
 * It records each file change while a previously killed database recovers, commits, vacuums and
 * shuts down. It then replays the changes one at a time and opens a copy after each. It does not
 * cover torn writes or power loss, which can persist later changes without earlier ones.
 *
 * These are the prefix crash states of Pillai et al., "All File Systems Are Not Created Equal"
 * (OSDI 2014).
 */
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { mock } from 'node:test'
import { connectPglite } from '../../src/core/db/pglite/pglite.ts'
import type { Database } from '../../src/core/db/database.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'

/** The results of the crash-consistency test. */
export interface KillsReport {
  readonly kills: number
  /** One entry for each kill that caused damage, with the preceding file change and the error. */
  readonly failures: readonly string[]
}

/** The contents of the files that one system call changed. A deleted file is `undefined`. */
interface Change {
  readonly call: string
  readonly files: ReadonlyMap<string, Buffer | undefined>
  /** The number of rows acknowledged before the next change. */
  acknowledged: number
}

const INSERT = 'insert into orders default values'
const WORKLOAD = [INSERT, 'create index on orders (id)', 'vacuum orders', 'checkpoint', INSERT]

/**
 * The `fs` functions that PGlite uses to change files. The first argument of each is a path or a
 * descriptor.
 */
const CALLS = [
  'writeFileSync',
  'writeSync',
  'truncateSync',
  'ftruncateSync',
  'renameSync',
  'unlinkSync',
] as const

export async function stressKills(): Promise<KillsReport> {
  using folder = fs.mkdtempDisposableSync(join(tmpdir(), 'holdfast-kills-'))
  const killed = join(folder.path, 'killed')
  await withDatabase(join(folder.path, 'new'), async (database) => {
    await database.query('create table orders (id serial primary key)')
    await database.query(INSERT)
    fs.cpSync(join(folder.path, 'new'), killed, { recursive: true })
  })
  const changes = await recordChanges(copyDirectory(killed))
  const failures: string[] = []
  for (const { call, files, acknowledged } of changes) {
    for (const [name, bytes] of files) {
      if (bytes === undefined) fs.rmSync(join(killed, name), { force: true })
      else fs.writeFileSync(join(killed, name), bytes)
    }
    const failure = await checkRecovery(copyDirectory(killed), acknowledged).catch(String)
    if (failure !== undefined) failures.push(`${call} ${[...files.keys()].join(' ')}: ${failure}`)
  }
  return { kills: changes.length, failures }
}

async function recordChanges(directory: string): Promise<readonly Change[]> {
  let last: Change = { call: 'nothing', files: new Map(), acknowledged: 1 }
  const changes = [last]
  watchFiles((call, paths) => {
    const watched = paths.filter((path) => path.startsWith(directory))
    if (watched.length === 0) return
    const files = new Map(watched.map((path) => [relative(directory, path), readIfExists(path)]))
    last = { ...last, call, files }
    changes.push(last)
  })
  await withDatabase(directory, async (database) => {
    for (const statement of WORKLOAD) {
      await database.query(statement)
      if (statement === INSERT) last.acknowledged += 1
    }
  }).finally(() => mock.reset())
  return changes
}

/** Reports every file change until the mocks are reset. */
function watchFiles(onChange: (call: string, paths: readonly string[]) => void): void {
  const opened = new Map<unknown, string>()
  spyOn('openSync', ([path], descriptor) => opened.set(descriptor, String(path)))
  for (const call of CALLS) {
    spyOn(call, (args) => {
      const named = args.slice(0, call === 'renameSync' ? 2 : 1)
      const paths = named.map((each) => opened.get(each) ?? String(each))
      onChange(call, paths)
    })
  }
}

function spyOn(
  call: 'openSync' | (typeof CALLS)[number],
  onCall: (args: readonly unknown[], result: unknown) => void,
): void {
  const real = fs[call]
  mock.method(fs, call, (...args: unknown[]): unknown => {
    const result: unknown = Reflect.apply(real, fs, args)
    onCall(args, result)
    return result
  })
}

async function checkRecovery(directory: string, acknowledged: number): Promise<string | undefined> {
  return withDatabase(directory, async (database) => {
    const { rowCount } = await database.query('select id from orders')
    await database.query(INSERT)
    // One more row may have committed without being acknowledged.
    const isIntact = rowCount === acknowledged || rowCount === acknowledged + 1
    return isIntact ? undefined : `found ${rowCount} rows, but ${acknowledged} were acknowledged`
  })
}

async function withDatabase<T>(
  directory: string,
  work: (database: Database) => Promise<T>,
): Promise<T> {
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
  const database = openDatabase(await connectPglite({ directory, thread: 'main' }), world)
  try {
    return await work(database)
  } finally {
    await database.close()
  }
}

function copyDirectory(directory: string): string {
  const copy = `${directory}-copy`
  fs.rmSync(copy, { recursive: true, force: true })
  fs.cpSync(directory, copy, { recursive: true })
  return copy
}

function readIfExists(path: string): Buffer | undefined {
  return fs.existsSync(path) ? fs.readFileSync(path) : undefined
}
