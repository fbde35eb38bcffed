/** Words a request or a response as the user declared it, for diagrams and explanations. */
import { EVENTS_PATH } from 'holdfast/internal'
import type { TraceStep } from '../../kernel/trace.ts'

/** Names a `send` step, such as `POST /charges` or `event orders.paid`. */
export function nameRequest({ detail, info }: TraceStep): string {
  const [method = '', path = ''] = detail.split(' ')
  if (path !== EVENTS_PATH) return `${method} ${path}`
  if (method === 'GET') return 'health probe'
  const { events = [] } = info ?? {}
  const names = [...new Set(events)].join(', ')
  return events.length > 1 ? `${events.length} events ${names}` : `event ${names}`.trimEnd()
}

/** Names a `response` step, such as `200 replayed` or `503 HF_DRAINING`. */
export function nameResponse({ detail, info }: TraceStep): string {
  const [status] = detail.split(' ', 1)
  const parts = [status, info?.code, info?.isReplayed === true ? 'replayed' : undefined]
  return parts.filter((part) => part !== undefined).join(' ')
}
