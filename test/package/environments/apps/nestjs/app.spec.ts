import { readFile } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { Test } from '@nestjs/testing'
import { dependency, job, startWorker } from 'holdfast'
import { jwt } from 'holdfast/jwt'
import { HoldfastModule, HoldfastService, provideWork } from 'holdfast/nestjs'
import { z } from 'zod'
import { AppModule, OrdersController } from './app.module'
import { pool } from './program'
import { defineTests } from './test-kit'

jest.setTimeout(120_000)

test('the adapters load', () => {
  expect([typeof jwt, typeof HoldfastModule]).toEqual(['function', 'function'])
})

test('the application runs its work on PostgreSQL, and closes under fake timers', async () => {
  const app = await (await Test.createTestingModule({ imports: [AppModule] }).compile()).init()

  await app.get(OrdersController).place('flaky')

  const effects = `select name from effects where name <> 'tick' order by name`
  while ((await pool.query(effects)).rows.length < 2) await sleep(100)
  expect((await pool.query(effects)).rows).toEqual([
    { name: 'canceled flaky' },
    { name: 'receipt flaky 2020' },
  ])
  jest.useFakeTimers({ doNotFake: ['nextTick'] })
  await app.close()
  jest.useRealTimers()
})

test('a job uses the provider that a test has overridden', async () => {
  class Greeter {
    greet(_name: string): void {
      throw new Error('The real provider was used.')
    }
  }
  const greeter = dependency<Greeter>('greeter')
  const greet = job({
    name: 'greet',
    input: z.string(),
    run: ({ input, use }) => use(greeter).greet(input),
  })
  const fake = { greet: jest.fn() }
  const app = await Test.createTestingModule({
    imports: [HoldfastModule.forRoot()],
    providers: [
      Greeter,
      provideWork({ jobs: [greet], dependencies: [{ provide: greeter, useExisting: Greeter }] }),
    ],
  })
    .overrideProvider(Greeter)
    .useValue(fake)
    .compile()
  await app.init()
  const holdfast = app.get(HoldfastService)

  await holdfast.jobs.enqueue(greet, 'ada')
  await holdfast.worker?.settle()
  await app.close()

  expect(fake.greet.mock.calls).toEqual([['ada']])
})

test("an error of Node.js keeps its message, although it is not an instance of the test's `Error`", async () => {
  const read = job({
    name: 'read',
    input: z.string(),
    retry: ['1ms'],
    run: async ({ input }) => void (await readFile(input)),
  })
  const worker = await startWorker({ jobs: [read] })

  const { id } = await worker.jobs.enqueue(read, 'missing.txt')

  while ((await worker.jobs.get(read, id))?.status !== 'failed') await sleep(100)
  const failed = await worker.jobs.get(read, id)
  await worker.drain()
  expect(JSON.stringify(failed)).toContain('no such file')
})

defineTests(test)
