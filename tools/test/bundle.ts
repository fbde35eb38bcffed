/**
 * Bundles the runtime for the child processes of tests, which `test/support/load-bundle.ts` serves to them.
 *
 * The published bundle would not do, because fixtures import internal modules by their paths, and would get a second
 * copy of them. Here the code is in a few dozen chunks too, but every module is an entry point that re-exports its part
 * of a chunk.
 */
import { createHash } from 'node:crypto'
import { existsSync, globSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { isAbsolute, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type InputOptions, rolldown } from 'rolldown'
import { BUNDLE_FOLDER, RUNTIME_SOURCES } from '../../test/support/node-options.ts'
import { inlineSql } from '../inline-sql.ts'

const SOURCES = fileURLToPath(RUNTIME_SOURCES)
const BUNDLE = fileURLToPath(BUNDLE_FOLDER)

/** It finds the sources from its own path, so it has to stay in its own file. */
const MODULE_ROOT = join(SOURCES, 'core/base/modules/module-root.ts')

/** Writes the bundle, unless it was made from the same sources. */
export async function updateBundle(): Promise<void> {
  const modules = globSync('**/*.ts', { cwd: SOURCES })
    .filter((file) => !file.endsWith('.test.ts'))
    .toSorted()
  // No module reads `schema.sql`.
  const scripts = globSync('**/*.sql', { cwd: SOURCES, exclude: ['core/schema/schema.sql'] })
  const hash = createHash('sha256').update(readFileSync(import.meta.filename))
  for (const file of [...modules, ...scripts.toSorted()])
    hash.update(file).update(readFileSync(join(SOURCES, file)))
  const marker = join(BUNDLE, hash.digest('hex'))
  if (existsSync(marker)) return

  const chunkOf = await assignChunks()
  rmSync(BUNDLE, { recursive: true, force: true })
  await using build = await rolldown(optionsFor(modules))
  await build.write({
    dir: BUNDLE,
    entryFileNames: '[name]',
    // Some modules find others by their own location and extension. They expect this depth, as in the published package.
    chunkFileNames: 'chunks/[hash].ts',
    codeSplitting: {
      groups: [
        {
          debugName: 'public chunks',
          name: (id) => (id === MODULE_ROOT ? undefined : chunkOf.get(id)),
        },
      ],
      includeDependenciesRecursively: false,
    },
    comments: false,
    keepNames: true,
  })
  writeFileSync(marker, '')
}

/** Returns the chunk of each module in a bundle of only the public entry points, so that optional parts stay apart. */
async function assignChunks(): Promise<ReadonlyMap<string, string>> {
  const manifest = readFileSync(join(SOURCES, '../package.json'), 'utf8')
  const exported = manifest.match(/(?<="\.\/src\/)[^"]+/g) ?? []
  await using build = await rolldown(optionsFor([...exported, 'cli/main.ts']))
  const { output } = await build.generate()
  const chunks = output.filter((each) => each.type === 'chunk')
  return new Map(chunks.flatMap(({ moduleIds }, at) => moduleIds.map((id) => [id, `chunk-${at}`])))
}

function optionsFor(entryPoints: readonly string[]): InputOptions {
  return {
    cwd: SOURCES,
    input: Object.fromEntries(entryPoints.map((file) => [file, join(SOURCES, file)])),
    external: (id) => !id.startsWith('.') && !isAbsolute(id),
    platform: 'node',
    plugins: [inlineSql],
    treeshake: false,
    preserveEntrySignatures: 'allow-extension',
  }
}
