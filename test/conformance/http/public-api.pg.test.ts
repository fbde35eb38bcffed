/**
 * Runs `behaviors.ts` against a real server: Holdfast's own, Express, Fastify and Hono.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import express from 'express'
import Fastify from 'fastify'
import { fetchHandler, nodeListener, serve } from 'holdfast/services'
import { createClient } from '../../../src/calls/client/client.ts'
import { httpNetwork } from '../../../src/calls/http/network.ts'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import { readMigrations } from '../../../src/services/host/migrations.ts'
import type { ServiceHost } from '../../../src/services/host/host.ts'
import { Hono } from 'hono'
import { type DatabaseEngine, engines, freshPostgresUrl, pglite } from '../../support/databases.ts'
import { behaviors, type Target } from './behaviors.ts'
import { notesService, notesSystem, SECRETS, secretVariables, toNotes } from './notes.ts'
import { assembleHost } from '../../../src/serve/assemble-host.ts'

function sendTo(origin: string): Target['send'] {
  return (path, init) => fetch(`${origin}/api${path}`, { redirect: 'manual', ...init })
}

async function createHost(
  engine: DatabaseEngine,
  environment: Readonly<Record<string, string>>,
): Promise<ServiceHost> {
  return assembleHost({
    service: notesService,
    system: notesSystem(),
    world: nodeWorld(httpNetwork()),
    connections: await engine.fresh(),
    migrations: await readMigrations(notesService),
    resolve: () => '',
    onTelemetry: () => {},
    public: { timeoutMs: 60_000 },
    environment,
  })
}

type Stack = AsyncDisposableStack

const mounts: Readonly<
  Record<string, (host: ServiceHost, stack: Stack) => Promise<Target['send']>>
> = {
  Express: async (host, stack) => {
    const server = stack.use(express().use(nodeListener(host.handlePublic)).listen(0, '127.0.0.1'))
    stack.defer(() => server.closeAllConnections())
    await once(server, 'listening')
    return sendTo(`http://127.0.0.1:${Reflect.get(Object(server.address()), 'port')}`)
  },
  Fastify: async (host, stack) => {
    const listener = nodeListener(host.handlePublic)
    const fastify = Fastify({ forceCloseConnections: true }).addHook(
      'onRequest',
      async (request, reply) => {
        reply.hijack()
        listener(request.raw, reply.raw)
      },
    )
    stack.defer(() => fastify.close())
    return sendTo(await fastify.listen({ host: '127.0.0.1', port: 0 }))
  },
  Hono: async (host) => {
    const handler = fetchHandler(host.handlePublic)
    const hono = new Hono().all('*', (context) => handler(context.req.raw))
    return async (path, init) => hono.request(`/api${path}`, init)
  },
}

for (const engine of engines) {
  describe(`the public API on ${engine.name}`, () => {
    const stack = new AsyncDisposableStack()
    const senders = new Map<string, Target['send']>()
    let internalOrigin = ''
    before(async () => {
      const directory = mkdtempSync(join(tmpdir(), 'holdfast-http-'))
      stack.defer(() => rmSync(directory, { recursive: true, force: true }))
      const database = engine === pglite ? {} : { DATABASE_URL: await freshPostgresUrl() }
      const settings = {
        PORT: '0',
        HOLDFAST_INTERNAL_HOST: '127.0.0.1',
        HOLDFAST_DIR: directory,
        HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
      }
      const running = await serve(notesSystem(), {
        environment: { ...settings, ...database, ...secretVariables },
      })
      stack.defer(() => running.drain())
      senders.set('serve', sendTo(running.origin))
      internalOrigin = running.services[0]?.origin ?? ''
      const host = await createHost(engine, secretVariables)
      stack.defer(() => host.drain())
      await host.start()
      await Promise.all(
        Object.entries(mounts).map(async ([name, mount]) =>
          senders.set(name, await mount(host, stack)),
        ),
      )
    })
    after(() => stack.disposeAsync())

    for (const [index, where] of ['serve', ...Object.keys(mounts)].entries()) {
      for (const [name, check] of Object.entries(behaviors)) {
        // The servers take turns with the current and the previous secret.
        const secret = SECRETS[index % 2] ?? ''
        test(`${where}: ${name}`, () =>
          check({ send: senders.get(where) ?? assert.fail(), id: randomUUID(), secret }))
      }
    }

    test('an internal caller sees ordinary outcomes, and shares derived keys with the route', async () => {
      const network = httpNetwork()
      stack.defer(() => network.close())
      const call = createClient({
        name: 'tests',
        world: nodeWorld(network),
        resolve: () => internalOrigin,
      })
      const id = randomUUID()

      const missing = await call.outcome(toNotes.count, { id })
      const submitted = await call(toNotes.submit, { id })
      const replayed = await senders.get('serve')?.(`/forms?id=${id}`, { method: 'POST' })

      assert.equal(missing.kind, 'refused')
      assert.deepEqual(submitted, { id, agree: false })
      assert.deepEqual(
        [
          replayed?.status,
          replayed?.headers.get('location'),
          replayed?.headers.get('idempotency-replayed'),
        ],
        [303, '/api/notes', 'true'],
      )
    })

    test('a service does not start without usable webhook secrets', async () => {
      const host = await createHost(engine, { HOLDFAST_WEBHOOK_SECRET_NOTES_STRIPE: 'hunter2' })
      stack.defer(() => host.drain())

      await assert.rejects(host.start(), ({ message }: Error) => {
        assert.match(message, /STANDARD must hold .*NOTES_STRIPE must have at least 16 bytes/)
        return !message.includes('hunter2')
      })
    })
  })
}
