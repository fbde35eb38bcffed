/**
 * A SQL template tag in the style of postgres.js. Values become parameters, and nested templates
 * become fragments.
 *
 * Invariants:
 *   Q1. Every interpolated value is sent as a parameter, unless it is a template that this module
 *       created. Templates are recognized by identity and not by shape, because untrusted JSON can
 *       have any shape.
 *   Q2. A template is sent once, when it is first awaited.
 */
import type { HandlerExecutor, SqlExecutor } from '../../model/index.ts'

/** The rows that a template returned. `count` is the number of affected rows. */
export type TemplateRows<Row> = readonly Row[] & { readonly count: number }

/** A statement or fragment. It is sent when it is awaited. */
export type Template<Row> = PromiseLike<TemplateRows<Row>>

/** The literal parts and interpolated values of a template. */
interface Source {
  readonly parts: readonly string[]
  readonly values: readonly unknown[]
}

/** The source of every template that this module created. */
const sources = new WeakMap<object, Source>()

/** A tag that turns a template literal into a statement: `` tx`select … where id = ${id}` ``. */
export interface TemplateTag {
  <Row = Record<string, unknown>>(
    parts: TemplateStringsArray,
    ...values: readonly unknown[]
  ): Template<Row>
  /** Queues a statement: `` tx.defer`delete from cart` ``. See `HandlerExecutor.defer`. */
  defer(parts: TemplateStringsArray, ...values: readonly unknown[]): void
}

/** Creates a template tag that runs its statements on `executor`. */
export function createTemplateTag(executor: HandlerExecutor): TemplateTag {
  const tag = <Row>(parts: TemplateStringsArray, ...values: readonly unknown[]): Template<Row> => {
    let sent: Promise<TemplateRows<Row>> | undefined
    const source = { parts, values }
    const template: Template<Row> = {
      // oxlint-disable-next-line unicorn/no-thenable -- Q2: a nested fragment must not be sent by itself.
      then: (onFulfilled, onRejected) => {
        sent ??= send<Row>(executor, source)
        return sent.then(onFulfilled, onRejected)
      },
    }
    sources.set(template, source)
    return template
  }
  const defer = (parts: TemplateStringsArray, ...values: readonly unknown[]): void => {
    const params: unknown[] = []
    executor.defer(render({ parts, values }, params), params)
  }
  return Object.assign(tag, { defer })
}

async function send<Row>(executor: SqlExecutor, source: Source): Promise<TemplateRows<Row>> {
  const params: unknown[] = []
  const text = render(source, params)
  const { rows, rowCount } = await executor.query<Row>(text, params)
  return Object.assign(rows, { count: rowCount })
}

/** Returns the SQL text of a template and appends its values to `params`. */
function render({ parts, values }: Source, params: unknown[]): string {
  const [first = '', ...others] = parts
  return others.reduce((text, part, index) => {
    const value = values[index]
    const inner = typeof value === 'object' && value !== null ? sources.get(value) : undefined
    if (inner !== undefined) return text + render(inner, params) + part
    params.push(value ?? null)
    return `${text}$${params.length}${part}`
  }, first)
}
