/** Prisma needs a generated client, so its application and its test are in its own package. */
import type { Entry } from '../entry.ts'
import { client } from './database.ts'

const folder = new URL('../../../../examples/recipes/prisma/', import.meta.url)
const USES = '`@prisma/adapter-pg`, interactive transactions'

export const entries: readonly Entry[] = [
  { ...client('Prisma', '@prisma/client', USES, new URL('shop.js', folder)), folder },
]
