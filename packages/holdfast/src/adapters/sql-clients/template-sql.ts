/**
 * SQL as a template, in the manner of postgres.js: values become parameters, templates become parts.
 *
 * Invariants:
 *   Q1. Whatever stands in `${…}` is sent as a parameter, unless it is a template that was made here. It is known
 *       by what it is and not by how it looks: what a stranger sends as JSON can look like anything.
 *   Q2. A template is sent when it is first awaited, and once.
 */
import type { SqlExecutor } from '../../model/index.ts'

/** The rows of a template, and how many were touched. */
export type TemplateRows<Row> = readonly Row[] & { readonly count: number }

/** A statement, or a part of one, that is sent when it is awaited. */
export type Template<Row> = PromiseLike<TemplateRows<Row>>

/** What a template was made of. */
interface Source {
  readonly parts: readonly string[]
  readonly values: readonly unknown[]
}

/** Of each template that was made here. */
const sources = new WeakMap<object, Source>()

/** Makes a statement of a template: `` tx`select … where id = ${id}` ``. */
export interface TemplateTag {
  <Row = Record<string, unknown>>(
    parts: TemplateStringsArray,
    ...values: readonly unknown[]
  ): Template<Row>
}

/** The tag over anything that runs SQL. */
export function templateOver(executor: SqlExecutor): TemplateTag {
  return <Row>(parts: TemplateStringsArray, ...values: readonly unknown[]): Template<Row> => {
    let sent: Promise<TemplateRows<Row>> | undefined
    const source = { parts, values }
    const template: Template<Row> = {
      // oxlint-disable-next-line unicorn/no-thenable -- Q2: a part of another template is never sent.
      then: (resolved, rejected) => {
        sent ??= send<Row>(executor, source)
        return sent.then(resolved, rejected)
      },
    }
    sources.set(template, source)
    return template
  }
}

async function send<Row>(executor: SqlExecutor, source: Source): Promise<TemplateRows<Row>> {
  const params: unknown[] = []
  const text = written(source, params)
  const { rows, rowCount } = await executor.query<Row>(text, params)
  return Object.assign(rows, { count: rowCount })
}

/** The text of the template; its values are added to `params`. */
function written({ parts, values }: Source, params: unknown[]): string {
  const [first = '', ...others] = parts
  return others.reduce((text, part, index) => {
    const value = values[index]
    const inner = typeof value === 'object' && value !== null ? sources.get(value) : undefined
    if (inner !== undefined) return text + written(inner, params) + part
    params.push(value ?? null)
    return `${text}$${params.length}${part}`
  }, first)
}
