/** The functions of `db` from the reference. Code that uses the ambient transaction commits with its job or its step. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ClsPluginTransactional, Transactional, TransactionHost } from '@nestjs-cls/transactional'
import { TransactionalAdapterPrisma } from '@nestjs-cls/transactional-adapter-prisma'
import { NestFactory } from '@nestjs/core'
import { PrismaPg } from '@prisma/adapter-pg'
import { type Prisma, PrismaClient } from '@prisma/client'
import { job, startWorker, type TransactionFunction, workflow } from 'holdfast'
import { ClsModule } from 'nestjs-cls'
import pg from 'pg'
import { DataSource, type EntityManager, EntitySchema } from 'typeorm'
import * as typeormTransactional from 'typeorm-transactional'
import { z } from 'zod'
import { createEnvironment, runSql } from './support.ts'

interface Application {
  readonly db: TransactionFunction<unknown>
  /** An existing function of the application, which does not receive `tx`. */
  addNote(id: string): Promise<unknown>
  close(): Promise<unknown>
}

const APPLICATIONS: Record<string, (url: string) => Promise<Application>> = {
  async 'nestjs-cls'(url) {
    const pool = new pg.Pool({ connectionString: url })
    const prisma = new PrismaClient({ adapter: new PrismaPg(pool) })
    const providers = [{ provide: 'prisma', useValue: prisma }]
    const plugin = new ClsPluginTransactional({
      imports: [{ module: class PrismaModule {}, providers, exports: ['prisma'] }],
      adapter: new TransactionalAdapterPrisma({ prismaInjectionToken: 'prisma' }),
    })
    const app = await NestFactory.createApplicationContext(
      { module: class AppModule {}, imports: [ClsModule.forRoot({ plugins: [plugin] })] },
      { logger: false, abortOnError: false },
    )
    const host = app.get<TransactionHost<TransactionalAdapterPrisma>>(TransactionHost)
    class Notes {
      @Transactional()
      async add(id: string) {
        await host.tx.notes.create({ data: { id } })
      }
    }
    const db: TransactionFunction<Prisma.TransactionClient> = (work) =>
      host.withTransaction(() => work(host.tx))
    return {
      db,
      addNote: (id) => new Notes().add(id),
      close: () => app.close().then(() => pool.end()),
    }
  },
  async 'typeorm-transactional'(url) {
    const { initializeTransactionalContext, addTransactionalDataSource } = typeormTransactional
    const { runInTransaction, StorageDriver } = typeormTransactional
    initializeTransactionalContext({ storageDriver: StorageDriver.ASYNC_LOCAL_STORAGE })
    const Note = new EntitySchema<{ id: string }>({
      name: 'notes',
      columns: { id: { type: 'text', primary: true } },
    })
    const dataSource = new DataSource({ type: 'postgres', url, entities: [Note] })
    await addTransactionalDataSource(dataSource).initialize()
    const repository = dataSource.getRepository(Note)
    class Notes {
      @typeormTransactional.Transactional()
      async add(id: string) {
        await repository.insert({ id })
      }
    }
    const db: TransactionFunction<EntityManager> = (work) =>
      runInTransaction(() => work(dataSource.manager))
    return { db, addNote: (id) => new Notes().add(id), close: () => dataSource.destroy() }
  },
}

for (const [name, open] of Object.entries(APPLICATIONS)) {
  test(`${name}: a write commits once, although the first attempt fails after it`, async (t) => {
    const environment = await createEnvironment()
    const url = environment.DATABASE_URL
    await runSql(url, 'create table notes (id text)')
    const { db, addNote, close } = await open(url)
    const failed = new Set<string>()
    async function failOnce(id: string): Promise<void> {
      await addNote(id)
      if (failed.has(id)) return
      failed.add(id)
      throw new Error('not yet')
    }
    const note = job({
      name: 'note',
      db,
      retry: ['1ms'],
      run: ({ complete }) => complete(() => failOnce('job')),
    })
    const review = workflow({
      name: 'review',
      db,
      input: z.string(),
      id: (id) => id,
      retry: ['1ms'],
      run: (w) => w.transaction('note', () => failOnce('step')),
    })
    const worker = await startWorker({ jobs: [note], workflows: [review], environment })
    t.after(() => worker.drain().then(close))

    await worker.jobs.enqueue(note, undefined)
    await worker.workflows.start(review, 'a')
    await worker.settle()

    assert.deepEqual(await runSql(url, 'select id from notes order by id'), ['job', 'step'])
  })
}

test("Prisma: row-level security applies to the job's tenant", async (t) => {
  const environment = await createEnvironment()
  const url = environment.DATABASE_URL
  await runSql(url, 'create table notes (id text)')
  await runSql(url, `insert into notes values ('ada'), ('bob')`)
  await runSql(url, 'alter table notes enable row level security')
  await runSql(url, `create policy own on notes using (id = current_setting('app.tenant'))`)
  const pool = new pg.Pool({ connectionString: url })
  const prisma = new PrismaClient({ adapter: new PrismaPg(pool) })
  const db: TransactionFunction<Prisma.TransactionClient> = (work, { tenant }) =>
    prisma.$transaction(async (tx) => {
      await tx.$executeRaw`select set_config('app.tenant', ${tenant ?? ''}, true)`
      await work(tx)
    })
  const purge = job({
    name: 'purge',
    db,
    run: ({ complete }) =>
      complete(async ({ tx }) => {
        // Policies do not apply to a superuser.
        await tx.$executeRaw`set local role pg_write_all_data`
        await tx.$executeRaw`delete from notes`
      }),
  })
  const worker = await startWorker({ jobs: [purge], environment })
  t.after(() => worker.drain().then(() => pool.end()))

  await worker.jobs.enqueue(purge, undefined, { tenant: 'ada' })
  await worker.settle()

  assert.deepEqual(await runSql(url, 'select id from notes'), ['bob'])
})
