/**
 * The baseline of `transfer-production`: that of `transfer`, with jose, row-level security and the OpenTelemetry SDK.
 *
 * It passes its spans explicitly instead of using automatic instrumentation, so a request that is not sampled pays
 * for neither asynchronous context nor spans of statements.
 */
import { readFile } from 'node:fs/promises'
import { metrics, ROOT_CONTEXT, type Span, SpanKind, trace, type Tracer } from '@opentelemetry/api'
import { fastify } from 'fastify'
import { createLocalJWKSet, jwtVerify } from 'jose'
import { inTransaction } from '../method/transaction.ts'
import {
  type Execute,
  executeOn,
  openDatabase,
  schema,
  type Statements,
  transferOnce,
} from './baseline.ts'
import { MIGRATIONS, type Production, TENANT_ROLE, TOKEN_CHECKS, toKeySet } from './production.ts'
import { PATH, type Transfer } from './workload.ts'

const SET_TENANT = `select set_config('role', '${TENANT_ROLE}', true), set_config('holdfast.tenant', $1, true)`
const ROUTE = { 'http.request.method': 'POST', 'http.route': PATH }
const CHECKS = { ...TOKEN_CHECKS, requiredClaims: ['exp', 'sub', 'org'] }

/** Starts the server and returns its origin. */
export async function startProductionServer(
  url: string,
  statements: Statements,
  { signingKey }: Production,
): Promise<string> {
  const pool = await openDatabase(
    url,
    await readFile(new URL('0001_tenants.sql', MIGRATIONS), 'utf8'),
  )
  await pool.query(`grant select, insert, update on idempotency to ${TENANT_ROLE}`)
  const keys = createLocalJWKSet(toKeySet(signingKey))
  const tracer = trace.getTracer('bank')
  const duration = metrics
    .getMeter('bank')
    .createHistogram('http.server.request.duration', { unit: 's' })
  const app = fastify()
  app.addHook('onResponse', (_request, { elapsedTime, statusCode }, done) => {
    duration.record(elapsedTime / 1_000, { ...ROUTE, 'http.response.status_code': statusCode })
    done()
  })
  app.post<{ Body: Transfer }>(PATH, { schema }, async ({ headers, body }, reply) => {
    const span = tracer.startSpan(`POST ${PATH}`, { kind: SpanKind.SERVER, attributes: ROUTE })
    try {
      const token = headers.authorization?.replace(/^Bearer /, '') ?? ''
      const verified = await jwtVerify<{ org: string }>(token, keys, CHECKS).catch(() => undefined)
      if (verified === undefined) return await reply.code(401).send()
      const { sub, org } = verified.payload
      return await inTransaction(pool, async (client) => {
        const execute = withSpans(executeOn(client, statements), tracer, span)
        await execute(SET_TENANT, [org])
        return transferOnce(execute, JSON.stringify([org, sub, body.id]), body)
      })
    } finally {
      span.end()
    }
  })
  return app.listen({ port: 0, host: '127.0.0.1' })
}

function withSpans(execute: Execute, tracer: Tracer, parent: Span): Execute {
  if (!parent.isRecording()) return execute
  const context = trace.setSpan(ROOT_CONTEXT, parent)
  return (text, values) => {
    const attributes = { 'db.system.name': 'postgresql', 'db.query.text': text }
    const span = tracer.startSpan('query', { kind: SpanKind.CLIENT, attributes }, context)
    return execute(text, values).finally(() => span.end())
  }
}
