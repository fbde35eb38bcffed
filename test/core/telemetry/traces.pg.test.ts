/** Work that the application starts inside its own span is connected to that span, and a run keeps one trace. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { type FinishedSpan, startWorker } from 'holdfast'
import { startCollector } from '../../support/collector.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { registerSdk } from '../../support/opentelemetry-sdk.ts'
import { assertComplete, pathsTo } from '../../support/spans.ts'
import { claim, letter, subscriptions } from './claims/work.ts'
import { COMPILE_CACHE } from '../../support/node-options.ts'

/** In OTLP's JSON, the names, IDs and links of a span are as in a `FinishedSpan`. */
interface Export {
  readonly resourceSpans: { readonly scopeSpans: { readonly spans: FinishedSpan[] }[] }[]
}

test("a request's trace in the web process leads to its jobs, steps and events", async (t) => {
  using collector = await startCollector()
  await using sdk = registerSdk(collector.origin)
  const environment = { DATABASE_URL: await freshPostgresUrl() }
  let ended = 0
  const worker = await startWorker({
    jobs: [letter],
    workflows: [claim],
    subscriptions,
    environment,
    onTelemetry(event) {
      if (event.type === 'event.consumed' || ('change' in event && event.change === 'completed'))
        ended += 1
    },
  })
  t.after(() => worker.drain())

  const program = `${import.meta.dirname}/claims/web-process.ts`
  await promisify(execFile)(
    process.execPath,
    ['--conditions=holdfast-src', program, collector.origin],
    { env: { ...COMPILE_CACHE, ...environment } },
  )
  await eventually(() => ended >= 7, 'two jobs, three runs and two events have ended')
  await worker.drain()
  await sdk.flush()

  const spans = collector.exports
    .map(({ body }): Export => JSON.parse(String(body)))
    .flatMap((each) => each.resourceSpans.flatMap(({ scopeSpans }) => scopeSpans))
    .flatMap((each) => each.spans)
    .map((each): FinishedSpan => Object.assign({ links: [] }, each))
  const requests = ['POST /connect', 'POST /tx']
  const assertPaths = (roots: readonly string[], ...names: readonly string[]): void =>
    assert.deepEqual(
      pathsTo(spans, names.at(-1) ?? '').toSorted(),
      roots.map((root) => [root, ...names].join(' > ')),
    )
  const named = (name: string) => spans.filter((each) => each.name === name)
  assertComplete(spans)
  assertPaths([...requests, 'run claim'], 'step claim/reserve')
  assertPaths([...requests, 'run claim'], 'step claim/pay', 'transfer')
  assert.equal(named('run claim').length, 1, 'a run keeps its trace while it sleeps')
  assertPaths(requests, 'emit claims.filed', 'process claims.filed', 'index')
  assertPaths(['job letter', 'job letter'], 'render')
  assertPaths(requests, 'attempt of job letter')
  for (const { links, parentSpanId } of named('attempt of job letter')) {
    const job = named('job letter').find(({ spanId }) => spanId === links[0]?.spanId)
    assert.equal(job?.links[0]?.spanId, parentSpanId)
  }
})
