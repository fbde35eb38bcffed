/** The invariants of `holdfast/nestjs`, and the guide's application in `mail.module.ts`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  type DynamicModule,
  type INestApplicationContext,
  type Provider,
  Scope,
} from '@nestjs/common'
import { APP_GUARD, ModuleRef, NestFactory } from '@nestjs/core'
import { FastifyAdapter } from '@nestjs/platform-fastify'
import { contract, query, service, sql, system } from 'holdfast/services'
import { HoldfastModule, HoldfastService } from 'holdfast/nestjs'
import { z } from 'zod'
import { AppModule, Users } from './mail.module.ts'
import { Mailer } from './mailer.ts'
import { createEnvironment, eventually } from './support.ts'

const OPTIONS = { logger: false, abortOnError: false } as const

const PLATFORMS: Record<string, (root: DynamicModule) => Promise<INestApplicationContext>> = {
  Express: (root) => NestFactory.create(root, OPTIONS),
  Fastify: (root) => NestFactory.create(root, new FastifyAdapter(), OPTIONS),
  'no server': (root) => NestFactory.createApplicationContext(root, OPTIONS),
}

const ping = query({ input: z.object({}), output: z.string(), http: { route: 'GET /ping' } })
const status = service(contract('status', { ping }), sql(), {
  authorize: { ping: 'anyone' },
  handlers: { ping: () => 'pong' },
})

/** Holdfast injects `injected`, whose module is listed after its own. */
function createRoot(injected: Provider, own: Provider[], isGlobal = false): DynamicModule {
  const shared = {
    module: class SharedModule {},
    global: isGlobal,
    providers: [injected],
    exports: ['injected'],
  }
  const holdfast = HoldfastModule.forRootAsync({
    imports: isGlobal ? [] : [shared],
    inject: ['injected'],
    useFactory: async () => ({
      system: system('app', { services: [status] }),
      environment: await createEnvironment(),
    }),
  })
  return { module: class RootModule {}, imports: [holdfast, shared], providers: own }
}

/** Creates a provider that records the system's phase in both of its hooks. */
function createRecorder(provide: string, phases: unknown[]): Provider {
  const useFactory = (modules: ModuleRef) => {
    const record = async () => {
      const { mounted } = modules.get(HoldfastService, { strict: false })
      phases.push((await mounted?.inspect())?.[0]?.phase)
    }
    return { onModuleInit: record, onModuleDestroy: record }
  }
  return { provide, inject: [ModuleRef], useFactory }
}

for (const [platform, create] of Object.entries(PLATFORMS)) {
  for (const kind of ['global', 'imported']) {
    test(`${platform}: the system runs only while its ${kind} provider is open`, async () => {
      const injected: unknown[] = []
      const root: unknown[] = []
      const app = await create(
        createRoot(
          createRecorder('injected', injected),
          [createRecorder('root', root)],
          kind === 'global',
        ),
      )

      await app.init()
      await app.close()

      assert.deepEqual(injected, [undefined, 'stopped'])
      assert.equal(root[1], 'stopped')
    })
  }
}

async function startAndClose(root: DynamicModule): Promise<void> {
  const app = await NestFactory.create(root, OPTIONS)
  await app.init()
  await app.close()
}

test('a request-scoped provider is refused', async () => {
  const scoped = { provide: 'injected', useFactory: () => ({}), scope: Scope.REQUEST }
  await assert.rejects(startAndClose(createRoot(scoped, [])), /request-scoped/)
})

test('an open route behind a global guard is refused', async () => {
  const guard = { provide: APP_GUARD, useValue: { canActivate: () => false } }
  const root = createRoot({ provide: 'injected', useValue: {} }, [guard])
  await assert.rejects(startAndClose(root), /do not protect status.ping/)
})

test("the guide's job uses a provider, and finishes before that provider is destroyed", async () => {
  Object.assign(process.env, await createEnvironment())
  const events: string[] = []
  const app = await NestFactory.createApplicationContext(AppModule, OPTIONS)
  Object.assign(app.get(Mailer), {
    async send(to: string) {
      events.push('sending')
      await sleep(500)
      events.push(to)
    },
    onModuleDestroy: () => events.push('destroyed'),
  })

  try {
    await app.get(Users).signUp('ada')
    await eventually(() => assert.equal(events[0], 'sending'))
  } finally {
    await app.close()
  }

  assert.deepEqual(events, ['sending', 'ada', 'destroyed'])
})
