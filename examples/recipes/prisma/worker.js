/** A worker whose job commits through Prisma. `sim.test.js` runs it in the simulator. */
import { PrismaPg } from '@prisma/adapter-pg'
import { job, startWorker } from 'holdfast'
import { PrismaClient } from './.holdfast/client/client.ts'

const db = new PrismaClient({
  adapter: new PrismaPg({ connectionString: process.env.DATABASE_URL }),
})

const record = job({
  name: 'record',
  db,
  run: ({ input: cents, complete }) =>
    complete(async ({ tx }) => {
      await tx.order.create({ data: { id: crypto.randomUUID(), cents } })
    }),
})

/** A crash after the write repeats it. */
const recordUnsafely = job({
  name: 'recordUnsafely',
  async run({ input: cents }) {
    await db.order.create({ data: { id: crypto.randomUUID(), cents } })
  },
})

await db.$executeRaw`create table if not exists orders (id text primary key, cents int not null)`
await startWorker({ jobs: [record, recordUnsafely] })
