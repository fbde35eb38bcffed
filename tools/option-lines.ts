/**
 * Adds the map's output below each example in the TSDoc of the edge options. It runs as part of
 * `npm run docs -- map`.
 *
 * Each line is rendered from the declaration above it, so it always shows what that example does.
 */
import { readFileSync } from 'node:fs'
import { runInNewContext } from 'node:vm'
import { buildMap, renderText } from '../packages/dev/src/map/index.ts'
import { contract } from '../src/calls/model/contract.ts'
import { edge, type Edge } from '../src/calls/model/edge.ts'
import { service } from '../src/services/model/service.ts'
import { sql } from '../src/core/model/executor.ts'
import { system } from '../src/services/model/system.ts'
import { payments, paymentsService, paymentsSystem } from '../test/support/payments.ts'

const PAGE = 'src/calls/model/edge.ts'
const WIDTH_MAX = 100

/** Returns the updated source of the edge options, keyed by its path. */
export function optionPages(): Readonly<Record<string, string>> {
  const text = readFileSync(PAGE, 'utf8')
  return { [PAGE]: withLines(text) }
}

/** Regenerates the map line below each example that declares an edge to `payments`. */
export function withLines(text: string): string {
  return text.replaceAll(
    /^( *\* )(edge\(payments, .*\))\n(?: *\* \/\/ .*\n)*/gm,
    (_, indent: string, code: string) => {
      const lines = wrapLine(renderLine(code), WIDTH_MAX - indent.length - '// '.length)
      return [`${indent}${code}`, ...lines.map((each) => `${indent}// ${each}`), ''].join('\n')
    },
  )
}

/**
 * Renders the map line for the operation that a declaration names, or for `authorize` if it names
 * none.
 */
function renderLine(code: string): string {
  // `code` is a call to `edge()`, which either returns an edge or throws.
  const pay = runInNewContext(code, { edge, payments }) as Edge
  const [, operation = 'authorize'] = /(?:ops: \{ |only: \[')(\w+)/.exec(code) ?? []
  const orders = service(contract('orders', {}), sql({ migrations: new URL('file:///orders/') }), {
    uses: [pay],
    handlers: {},
  })
  const shop = system('shop', { services: [orders, ...paymentsSystem(paymentsService()).services] })
  const line =
    renderText(buildMap(shop)).find((each) => new RegExp(`orders +==${operation}==>`).test(each)) ??
    ''
  return line.trim().replaceAll(/ {2,}/g, ' ')
}

/** Wraps a line at semicolons to fit `width`, and indents the continuation lines. */
function wrapLine(line: string, width: number): readonly string[] {
  const lines: string[] = []
  for (const part of line.split('; ')) {
    const last = lines.at(-1)
    const joined = last === undefined ? part : `${last}; ${part}`
    if (last === undefined) lines.push(part)
    else if (joined.length < width) lines.splice(-1, 1, joined)
    else lines.splice(-1, 1, `${last};`, `  ${part}`)
  }
  return lines
}
