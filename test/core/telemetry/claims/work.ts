/** Work that starts spans of its own, as an instrumented application does. */
import { trace } from '@opentelemetry/api'
import { event, job, subscribe, workflow } from 'holdfast'
import { contract } from 'holdfast/services'
import { z } from 'zod'

/** Runs `work` in a span of the application's SDK. */
export function inSpan(name: string, work: () => unknown = () => {}): Promise<void> {
  return trace.getTracer('app').startActiveSpan(name, async (span) => {
    await work()
    span.end()
  })
}

export const claims = contract('claims', { filed: event({ payload: z.string() }) })
export const letter = job({ name: 'letter', input: z.string(), run: () => inSpan('render') })
export const claim = workflow({
  name: 'claim',
  input: z.string(),
  id: (id) => id,
  async run(w) {
    await w.step('reserve', () => {})
    await w.sleep('pause', '1500ms')
    await w.step('pay', () => inSpan('transfer'))
  },
})
export const subscriptions = [
  subscribe(claims.filed, () => inSpan('index'), { subscriber: 'index' }),
]
