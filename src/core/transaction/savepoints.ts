/**
 * Follows the savepoints of a handler, so that a rollback to one also discards what the handler has only buffered
 * since then, such as its events.
 */
import { sanitizeSql } from '../db/statement-span.ts'
import type { HandlerExecutor } from '../model/executor.ts'

/** Records the current state, and returns the function that restores it. */
export type Mark = () => () => void

const MAY_BE_SAVEPOINT = /savepoint|rollback|release/i

const SAVEPOINT =
  /^[\s;]*(?:(savepoint)|(release)(?: savepoint)?|rollback (?:work |transaction )?to(?: savepoint)?) ?("[^;]+"|[^\s;]+)[\s;]*$/i

/** Returns a function that receives each statement, and calls `mark` at each savepoint. */
export function createSavepointListener(mark: Mark): (text: string) => void {
  const open: { readonly name: string; readonly restore: () => void }[] = []
  return (text): void => {
    const match = MAY_BE_SAVEPOINT.test(text) && SAVEPOINT.exec(sanitizeSql(text, Infinity))
    if (!match) return
    const [, creates, releases, written = ''] = match
    const name = written.startsWith('"') ? written.slice(1, -1) : written.toLowerCase()
    if (creates !== undefined) return void open.push({ name, restore: mark() })
    const index = open.findLastIndex((each) => each.name === name)
    if (index === -1) return
    if (releases === undefined) open[index]?.restore()
    open.length = releases === undefined ? index + 1 : index
  }
}

/** Returns an executor that calls `mark` at each savepoint. */
export function followSavepoints(executor: HandlerExecutor, mark: Mark): HandlerExecutor {
  const follow = createSavepointListener(mark)
  return {
    ...executor,
    query: (text, params, rowMode) => {
      follow(text)
      return executor.query(text, params, rowMode)
    },
    defer: (text, params) => {
      follow(text)
      executor.defer(text, params)
    },
  }
}
