/** The supported SQL libraries. */
import type { Library } from '../library.ts'
import { drizzle } from './drizzle.ts'
import { knex } from './knex.ts'
import { kysely } from './kysely.ts'
import { pg } from './pg.ts'
import { pglite } from './pglite.ts'
import { postgresJs } from './postgres-js.ts'
import { prisma } from './prisma.ts'
import { sequelize } from './sequelize.ts'
import { typeorm } from './typeorm.ts'

export { openWithPrismaLimits, PrismaLimitsError } from './prisma.ts'

/** `pg` is last, because many of the others also have a `query`. */
const LIBRARIES = [prisma, kysely, drizzle, knex, sequelize, typeorm, postgresJs, pglite, pg]

/** The names of the libraries, for error messages. */
export const LIBRARY_NAMES: string = LIBRARIES.map(({ name }) => name).join(', ')

/** Returns the library of a client or a transaction. */
export function findLibrary(value: unknown): Library | undefined {
  return LIBRARIES.find((each) => each.kindOf(value) !== undefined)
}
