/** Writes what the recorded work does to the table `effect`, and holds the values that it stores. */
import { inspect } from 'node:util'
import type { HandlerExecutor } from 'holdfast'
import { escapeLiteral } from 'pg'
import { z } from 'zod'
import { queryOnce } from '../../support/postgres-cluster.ts'

/** While `isRecording`, the work fails or hangs halfway. */
export const stage = { url: '', isRecording: false }

export const Payload = z.object({ id: z.string(), at: z.date(), extra: z.any() })

/** Plain data that looks like the tags with which Holdfast stores other values. */
export const LOOKALIKES: readonly unknown[] = [
  { '~date': '2001-02-03T04:05:06.000Z' },
  { '~bigint': '1' },
  { '~number': 'NaN' },
  { '~undefined': true },
  { '~~date': 1, '~': 2 },
  '2001-02-03T04:05:06.000Z',
  String.raw`~ \u0000 😀`,
]

export function payload(id: string, extra: unknown = null): z.infer<typeof Payload> {
  return { id, at: new Date('2001-02-03T04:05:06.789Z'), extra }
}

function insertSql(what: string, values: readonly unknown[]): string {
  const options = { depth: 10, sorted: true, compact: true, breakLength: Infinity }
  const phase = stage.isRecording ? '(before)' : '(after)'
  const line = [what, phase, ...values.map((each) => inspect(each, options))].join(' ')
  return `insert into public.effect values (${escapeLiteral(line)})`
}

/** Records an effect that commits with `tx`. */
export function write(tx: HandlerExecutor, what: string, ...values: readonly unknown[]): void {
  tx.defer(insertSql(what, values))
}

/** Records an effect outside any transaction, such as a request to a vendor. */
export async function send(what: string, ...values: readonly unknown[]): Promise<void> {
  await queryOnce(stage.url, insertSql(what, values))
}

export function failIfRecording(): void {
  if (stage.isRecording) throw new Error('The vendor is down.')
}

export async function hangIfRecording(): Promise<void> {
  if (stage.isRecording) await new Promise(() => {})
}
