/**
 * In development, lets a worker replace the one that an earlier evaluation of the same module has started.
 *
 * Next.js and Vite evaluate a module again after an edit, and drop its old exports. The earlier worker would keep its
 * connections, and keep taking jobs with the old code.
 *
 * Invariant:
 *   only-reloads-replace-workers: A worker replaces only one that the same file has started on the same database, and
 *     only if that file has been compiled again, or if it lists a new declaration under a name of the earlier worker.
 */
import { getCallSites } from 'node:util'
import { processState } from '../base/world/process-state.ts'
import type { DatabaseAddress } from '../client/application-pool.ts'
import type { WorkerDeclarations } from '../runtime/work.ts'

/** The module that has called `startWorker`. */
export interface Starter {
  readonly file: string
  /** It differs for each compilation of the file. */
  readonly scriptId: string
}

/** Stops a worker's background work. */
type Retire = () => Promise<void>

/** A worker that is starting or running. */
interface Entry {
  /** The file and the database. */
  readonly place: string
  readonly scriptId: string
  readonly declarations: ReadonlyMap<string, object>
  /** Resolves when it has started, or with nothing if that has failed. */
  readonly started: Promise<Retire | undefined>
}

/** Captures the script, the line and the column of a stack frame. */
const FRAME = /^\s+at (?:[^(]* \()?(.+):(\d+):(\d+)\)?$/

/** A reload can evaluate Holdfast itself again. */
const entries = processState('reloadable-workers', () => new Set<Entry>())

/** Returns the caller of the function that calls this one, or `undefined` outside development. */
export function findStarter(): Starter | undefined {
  if (process.env['NODE_ENV'] !== 'development') return undefined
  // `getCallSites` has no name for code that was passed to `eval`, as reloaded code is.
  const [, script, line, column] = FRAME.exec(new Error('origin').stack?.split('\n')[3] ?? '') ?? []
  const scriptId = getCallSites(3)[2]?.scriptId
  if (script === undefined || scriptId === undefined) return undefined
  // The name of a bundle depends on the route that has loaded it.
  const map = process.getBuiltinModule('node:module').findSourceMap(script)
  const { fileName = script }: { fileName?: string } =
    map?.findOrigin(Number(line), Number(column)) ?? {}
  return { file: fileName.replace(/\?.*/, ''), scriptId }
}

/**
 * Stops the workers that this one replaces. Call the result once it has started, so that it can be replaced in turn.
 * Disposing of `resources` forgets it.
 */
export async function replaceEarlierWorkers(
  { file, scriptId }: Starter,
  { url, driver }: DatabaseAddress,
  lists: WorkerDeclarations,
  resources: AsyncDisposableStack,
): Promise<(retire: Retire) => void> {
  const { promise: started, resolve } = Promise.withResolvers<Retire | undefined>()
  const place = JSON.stringify([file, url, driver.options])
  const entry: Entry = { place, scriptId, declarations: byName(lists), started }
  const replaced = [...entries].filter((earlier) => isReloadOf(earlier, entry))
  entries.add(entry)
  resources.defer(() => {
    entries.delete(entry)
    resolve(undefined)
  })
  await Promise.all(replaced.map(async (earlier) => (await earlier.started)?.()))
  return resolve
}

/** See only-reloads-replace-workers. */
function isReloadOf(earlier: Entry, { place, scriptId, declarations }: Entry): boolean {
  if (earlier.place !== place) return false
  return (
    earlier.scriptId !== scriptId ||
    earlier.declarations.entries().some(([name, each]) => (declarations.get(name) ?? each) !== each)
  )
}

function byName(lists: WorkerDeclarations): ReadonlyMap<string, object> {
  const declarations = new Map<string, object>()
  for (const list of ['jobs', 'workflows', 'schedules'] as const)
    for (const each of lists[list] ?? []) declarations.set(`${list} ${each.name}`, each)
  for (const each of lists.subscriptions ?? [])
    declarations.set(`${each.subscriber} ${each.event.contract}.${each.event.name}`, each)
  return declarations
}
