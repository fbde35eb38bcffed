/** Finds the SQL library to which an object belongs. */
import { drizzle } from './libraries/drizzle.ts'
import { knex } from './libraries/knex.ts'
import { kysely } from './libraries/kysely.ts'
import { pg } from './libraries/pg.ts'
import { pglite } from './libraries/pglite.ts'
import { postgresJs } from './libraries/postgres-js.ts'
import { prisma } from './libraries/prisma.ts'
import { sequelize } from './libraries/sequelize.ts'
import { typeorm } from './libraries/typeorm.ts'
import type { Library } from './library.ts'

/** `pg` is last, because many of the others also have a `query`. */
const LIBRARIES = [prisma, kysely, drizzle, knex, sequelize, typeorm, postgresJs, pglite, pg]

/** The names of the libraries, for error messages. */
export const LIBRARY_NAMES: string = LIBRARIES.map(({ name }) => name).join(', ')

/** Returns the library of a client or a transaction. */
export function findLibrary(value: unknown): Library | undefined {
  return LIBRARIES.find((each) => each.kindOf(value) !== undefined)
}
