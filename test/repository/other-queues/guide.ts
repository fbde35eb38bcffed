/** Reads the tables and the recipes of the migration guide, so that the tests run them as they are printed. */
/* oxlint-disable typescript/no-unnecessary-type-parameters -- the guide's code has no types, so callers state them */
import { readFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { blocksOf, rowsOf } from '../docs/page.ts'

/** The columns of each table, after the first. */
export const QUEUE_NAMES = ['BullMQ', 'pg-boss', 'Graphile Worker', 'Holdfast'] as const

export type QueueName = (typeof QUEUE_NAMES)[number]

export const GUIDE = readFileSync(
  new URL('../../../docs/library/from-other-queues.md', import.meta.url),
  'utf8',
)

/** Each row's title, and the code in those of its cells that are not empty. */
export const ROWS = rowsOf(GUIDE).map(([title = '', ...cells]) => ({
  title,
  cells: QUEUE_NAMES.map((queue, index) => ({
    queue,
    code: cells[index]?.replaceAll('`', '') ?? '',
  })).filter(({ code }) => code !== ''),
}))

/** Evaluates an expression in which the properties of `scope` are variables. The caller states its type. */
export function evaluate<Value>(expression: string, scope: object): Value {
  // oxlint-disable-next-line typescript/no-implied-eval -- it runs the guide's code as it is printed
  return new Function(...Object.keys(scope), `return ${expression}`)(...Object.values(scope))
}

/** Returns the first code block that contains `part`. */
export function blockWith(part: string): string {
  const block = blocksOf(GUIDE).find(({ text }) => text.includes(part))
  if (block === undefined) throw new Error(`The guide has no block with '${part}'.`)
  return block.text
}

/** Runs the block that exports `name`, and returns its exports. `scope` supplies what it imports or declares. */
export function loadRecipe<Exports>(name: string, scope: object): Exports {
  const code = stripTypeScriptTypes(blockWith(name)).replaceAll(/^import .*/gm, '')
  const names = code.match(/(?<=^export (?:const|async function) )\w+/gm) ?? []
  return evaluate(
    `(() => { ${code.replaceAll(/^export /gm, '')}; return { ${names.join()} } })()`,
    scope,
  )
}
