/**
 * The versions that `libraries.ts` installs. `supported-versions.test.ts` compares them with docs/reference/support.md.
 */

/** The projects. The middle one exists for the major versions between the other two. */
export const PROJECTS = ['oldest', 'middle', 'newest'] as const

/** The version of each package in each of `PROJECTS`. */
type Versions = Readonly<Record<string, readonly [string, string, string]>>

/** The packages that the page lists. */
export const LIBRARIES = {
  zod: ['3.24.0', '3.25.76', '4.7.4'],
  valibot: ['1.0.0', '1.1.0', '1.6.0'],
  arktype: ['2.0.4', '2.2.10', '3.0.11'],
  pg: ['8.11.3', '8.16.3', '8.23.1'],
  postgres: ['3.4.0', '3.4.12', '4.4.0'],
  kysely: ['0.27.0', '0.28.21', '0.29.10'],
  'drizzle-orm': ['0.38.0', '0.44.7', '0.45.4'],
  prisma: ['5.22.0', '6.19.3', '7.10.1'],
  typeorm: ['0.3.17', '0.3.31', '1.1.4'],
  knex: ['2.5.1', '3.1.0', '3.3.0'],
  sequelize: ['6.32.0', '6.37.8', '6.37.8'],
  '@nestjs-cls/transactional': ['3.3.0', '3.3.0', '3.3.0'],
  'typeorm-transactional': ['0.5.0', '0.5.0', '0.5.0'],
  '@electric-sql/pglite': ['0.5.17', '0.5.17', '0.6.4'],
  express: ['4.18.0', '4.22.3', '5.3.0'],
  fastify: ['4.28.1', '5.0.0', '5.12.10'],
  hono: ['4.6.0', '4.13.28', '5.0.9'],
  '@hono/node-server': ['1.13.0', '1.19.20', '2.2.0'],
  '@nestjs/core': ['10.0.0', '11.2.16', '12.9.0'],
  typescript: ['5.9.3', '7.0.2', '7.1.2'],
} as const satisfies Versions

/** The packages that those libraries need beside them. */
export const COMPANIONS = {
  '@nestjs-cls/transactional-adapter-prisma': ['1.4.1', '1.4.1', '1.4.1'],
  '@nestjs/common': ['10.0.0', '11.2.16', '12.9.0'],
  '@nestjs/platform-express': ['10.0.0', '11.2.16', '12.9.0'],
  '@nestjs/platform-fastify': ['10.0.0', '11.2.8', '12.7.3'],
  '@prisma/adapter-pg': LIBRARIES.prisma,
  '@prisma/client': LIBRARIES.prisma,
  '@types/express': ['4.17.25', '4.17.25', '5.0.6'],
  '@types/node': ['26.6.13', '26.6.13', '26.6.13'],
  '@types/pg': ['8.11.10', '8.23.1', '8.23.1'],
  'nestjs-cls': ['6.3.1', '6.3.1', '6.3.1'],
  'reflect-metadata': ['0.1.14', '0.2.2', '0.2.2'],
  rxjs: ['7.8.2', '7.8.2', '7.8.2'],
} as const satisfies Versions

/** Versions that lack a function that their adapter needs. */
export const REFUSED = {
  '@electric-sql/pglite': '0.3.16',
  '@platformatic/kafka': '2.7.0',
  '@redis/client': '6.3.1',
}
