/**
 * The run of all kills: does an embedded database open again, with all that it acknowledged, wherever its process ended?
 *
 * Intuition: `kill -9` leaves the files as they were after some call of the system. A kill at a random moment seldom
 * meets the gap between two calls that follow each other closely, so here each gap is tried.
 *
 * Method: a database that was killed recovers, commits, tidies and shuts down, and each change of its files is written
 * down. The changes are made again, one by one, and after each a copy is opened. Not tried: half of one write, and a
 * loss of power, after which later changes may be there and earlier ones not.
 *
 * Source: Pillai et al., All file systems are not created equal (OSDI 2014), of which these are the prefixes.
 */
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { mock } from 'node:test'
import { connectPglite } from '../../packages/holdfast/src/adapters/index.ts'
import { type Database, openDatabase } from '../../packages/holdfast/src/db/index.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../packages/holdfast/src/world/index.ts'

/** What was found. */
export interface KillsReport {
  readonly kills: number
  /** Each kill that did harm: after which change, and what came of it. */
  readonly harms: readonly string[]
}

/** What one call of the system made of some files; `undefined` where one is gone. */
interface Change {
  readonly call: string
  readonly files: ReadonlyMap<string, Buffer | undefined>
  /** Rows that were acknowledged before the next change. */
  acknowledged: number
}

const INSERT = 'insert into orders default values'
const LIFE = [INSERT, 'create index on orders (id)', 'vacuum orders', 'checkpoint', INSERT]

/** By which PGlite changes a file. Each names it first, by its path or its descriptor. */
const CALLS = [
  'writeFileSync',
  'writeSync',
  'truncateSync',
  'ftruncateSync',
  'renameSync',
  'unlinkSync',
] as const

/** Runs once. */
export async function stressKills(): Promise<KillsReport> {
  using folder = fs.mkdtempDisposableSync(join(tmpdir(), 'holdfast-kills-'))
  const killed = join(folder.path, 'killed')
  await within(join(folder.path, 'new'), async (database) => {
    await database.query('create table orders (id serial primary key)')
    await database.query(INSERT)
    fs.cpSync(join(folder.path, 'new'), killed, { recursive: true })
  })
  const changes = await changesOfALife(copyOf(killed))
  const harms: string[] = []
  for (const { call, files, acknowledged } of changes) {
    for (const [name, bytes] of files) {
      if (bytes === undefined) fs.rmSync(join(killed, name), { force: true })
      else fs.writeFileSync(join(killed, name), bytes)
    }
    const harm = await harmIn(copyOf(killed), acknowledged).catch(String)
    if (harm !== undefined) harms.push(`${call} ${[...files.keys()].join(' ')}: ${harm}`)
  }
  return { kills: changes.length, harms }
}

async function changesOfALife(directory: string): Promise<readonly Change[]> {
  let last: Change = { call: 'nothing', files: new Map(), acknowledged: 1 }
  const changes = [last]
  watchFiles((call, paths) => {
    const ours = paths.filter((path) => path.startsWith(directory))
    if (ours.length === 0) return
    const files = new Map(ours.map((path) => [relative(directory, path), contentOf(path)]))
    last = { ...last, call, files }
    changes.push(last)
  })
  await within(directory, async (database) => {
    for (const statement of LIFE) {
      await database.query(statement)
      if (statement === INSERT) last.acknowledged += 1
    }
  }).finally(() => mock.reset())
  return changes
}

/** Until the mocks are reset. */
function watchFiles(onChange: (call: string, paths: readonly string[]) => void): void {
  const opened = new Map<unknown, string>()
  after('openSync', ([path], descriptor) => opened.set(descriptor, String(path)))
  for (const call of CALLS) {
    after(call, (args) => {
      const named = args.slice(0, call === 'renameSync' ? 2 : 1)
      const paths = named.map((each) => opened.get(each) ?? String(each))
      onChange(call, paths)
    })
  }
}

function after(
  call: 'openSync' | (typeof CALLS)[number],
  hear: (args: readonly unknown[], result: unknown) => void,
): void {
  const real = fs[call]
  mock.method(fs, call, (...args: unknown[]): unknown => {
    const result: unknown = Reflect.apply(real, fs, args)
    hear(args, result)
    return result
  })
}

async function harmIn(directory: string, acknowledged: number): Promise<string | undefined> {
  return within(directory, async (database) => {
    const { rowCount } = await database.query('select id from orders')
    await database.query(INSERT)
    // One more may have been committed, of which nobody heard.
    const isWhole = rowCount === acknowledged || rowCount === acknowledged + 1
    return isWhole ? undefined : `${rowCount} rows, and ${acknowledged} were acknowledged`
  })
}

async function within<T>(directory: string, work: (database: Database) => Promise<T>): Promise<T> {
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
  const database = openDatabase(await connectPglite({ directory, thread: 'main' }), world)
  try {
    return await work(database)
  } finally {
    await database.close()
  }
}

function copyOf(directory: string): string {
  const copy = `${directory}-copy`
  fs.rmSync(copy, { recursive: true, force: true })
  fs.cpSync(directory, copy, { recursive: true })
  return copy
}

function contentOf(path: string): Buffer | undefined {
  return fs.existsSync(path) ? fs.readFileSync(path) : undefined
}
