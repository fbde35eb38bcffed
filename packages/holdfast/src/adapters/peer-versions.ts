/**
 * Checks the version of an optional package when its adapter is used.
 *
 * `peerDependencies` accepts any version, because npm would otherwise refuse to install Holdfast in an
 * application that has another version of a package whose adapter it never uses.
 */
import { readFileSync } from 'node:fs'
import nodeModule from 'node:module'
import { HoldfastError } from '../base/errors/index.ts'

/** The first version that is supported, and the first later one that is not. */
const SUPPORTED = {
  '@nats-io/jetstream': ['3.4.0', '4.0.0'],
  '@nats-io/transport-node': ['3.4.0', '4.0.0'],
  '@nestjs/core': ['12.0.0', '13.0.0'],
  '@platformatic/kafka': ['2.15.0', '3.0.0'],
  '@redis/client': ['6.4.0', '7.0.0'],
  '@electric-sql/pglite': ['0.5.17', '0.6.0'],
  'drizzle-orm': ['0.45.0', '1.0.0'],
  express: ['4.18.0', '6.0.0'],
  fastify: ['5.0.0', '6.0.0'],
  hono: ['4.6.0', '5.0.0'],
  kysely: ['0.28.0', '1.0.0'],
} as const

/** @throws HF_CONFIG_INVALID (effect none) if the package is installed in a version that is not supported. */
export function assertPeerVersion(
  name: keyof typeof SUPPORTED,
  base: string = import.meta.url,
): void {
  const [first, end] = SUPPORTED[name]
  const version = readVersion(name, base) ?? first
  if (rank(version) >= rank(first) && rank(version) < rank(end)) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `${name} ${version} is installed, but Holdfast's adapter for it needs at least ${first}, and below ${end}`,
    fix: `Install ${name}@^${first}.`,
  })
}

function readVersion(name: string, base: string): string | undefined {
  try {
    return JSON.parse(readFileSync(nodeModule.findPackageJSON(name, base) ?? '', 'utf8')).version
  } catch {
    // A bundled application has no `node_modules`.
    return undefined
  }
}

function rank(version: string): number {
  return version.split('.', 3).reduce((sum, part) => sum * 10_000 + Number.parseInt(part, 10), 0)
}
