/**
 * The Prisma application of the simulator's compatibility table. It is here because it needs the
 * generated client.
 */
import { PrismaPg } from '@prisma/adapter-pg'
import {
  checkForFraud,
  DATABASE_URL,
  HAS_BUG,
  serve,
} from '../../../test/dev/compatibility/apps/database/shop.ts'
import { PrismaClient } from './.holdfast/client/client.ts'

const adapter = new PrismaPg({ connectionString: DATABASE_URL })
const prisma = new PrismaClient({ adapter })

await serve(
  async () => {
    await prisma.$executeRaw`create table if not exists orders (id text primary key, cents int)`
    await prisma.$executeRaw`create table if not exists stock (sku text primary key, available int)`
    await prisma.stock.createMany({ data: [{ sku: 'mug', available: 100 }], skipDuplicates: true })
  },
  (id) =>
    prisma.$transaction(async (tx) => {
      if (!HAS_BUG) await tx.$executeRaw`select from stock for update`
      const { available } = await tx.stock.findFirstOrThrow()
      await checkForFraud()
      const data = [{ id: String(id), cents: 1_200 }]
      const { count } = await tx.order.createMany({ data, skipDuplicates: true })
      if (count === 1) await tx.stock.updateMany({ data: { available: available - 1 } })
    }),
)
