/**
 * Loads a module of the user's project, such as `jobs.ts`, in whichever format it is written.
 *
 * Node.js only strips types. Most TypeScript applications need more, such as imports
 * without an extension or decorators. If the project depends on ts-node or tsx, that compiler therefore loads the file.
 */
import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { basename, dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { importOptional } from '../../core/base/modules/optional-module.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { isError } from '../../core/base/errors/is-error.ts'
import { findUserLocation } from '../../core/telemetry/source-location.ts'

type Exports = Readonly<Record<string, unknown>>

/**
 * Returns the exports of the file at an absolute path.
 *
 * @throws HF_SYSTEM_NOT_FOUND (effect none) with a suggested fix, or the `HoldfastError` that the module has thrown.
 */
export async function importUserModule(file: string): Promise<Exports> {
  try {
    return await load(file)
  } catch (cause) {
    const location = isError(cause) ? findUserLocation(cause.stack) : undefined
    const where = location === undefined ? '' : ` (${location})`
    if (cause instanceof HoldfastError) {
      const { code, detail, fix } = cause
      throw new HoldfastError(code, { detail: `${detail}${where}`, fix })
    }
    throw new HoldfastError('HF_SYSTEM_NOT_FOUND', {
      detail: `${basename(file)} failed to load${where}`,
      fix: suggestFix(cause),
      cause,
    })
  }
}

async function load(file: string): Promise<Exports> {
  const requireInProject = createRequire(file)
  // Bun compiles TypeScript itself.
  if (file.endsWith('.ts') && process.versions['bun'] === undefined) {
    const manifests = readManifests(dirname(file))
    const uses = (name: string): boolean =>
      manifests.some((each) => name in { ...each.dependencies, ...each.devDependencies }) &&
      isInstalled(requireInProject, name)
    const isCommonJs = manifests[0]?.type !== 'module'
    // Only ts-node emits the metadata of decorators, which NestJS and TypeORM need.
    if (isCommonJs && uses('ts-node')) {
      requireInProject('ts-node').register({
        transpileOnly: true,
        projectSearchDir: dirname(file),
        experimentalResolver: true,
        compilerOptions: { module: 'node16', moduleResolution: 'node16' },
      })
      if (uses('tsconfig-paths')) requireInProject('tsconfig-paths/register')
      return requireInProject(file)
    }
    if (uses('tsx')) await importOptional(pathToFileURL(requireInProject.resolve('tsx')).href)
  }
  const namespace = await importOptional<Exports>(pathToFileURL(file).href)
  // Node.js finds the names that a CommonJS module exports by reading its text, and can miss some of them.
  return { ...namespace, ...requireInProject.cache[requireInProject.resolve(file)]?.exports }
}

interface Manifest {
  readonly type?: string
  readonly dependencies?: object
  readonly devDependencies?: object
}

/**
 * Returns the `package.json` of a folder and those above it, nearest first. A monorepo often lists its tools
 * at the root.
 */
function readManifests(folder: string): readonly Manifest[] {
  const path = join(folder, 'package.json')
  const own: Manifest[] = existsSync(path) ? [JSON.parse(readFileSync(path, 'utf8'))] : []
  return dirname(folder) === folder ? own : [...own, ...readManifests(dirname(folder))]
}

/** A production installation lacks the development dependencies. */
function isInstalled(requireInProject: NodeJS.Require, name: string): boolean {
  try {
    requireInProject.resolve(name)
    return true
  } catch {
    return false
  }
}

/** Suggests a fix for the most common reasons that Node rejects a file that an editor accepts. */
function suggestFix(cause: unknown): string {
  const code: unknown = Reflect.get(Object(cause), 'code')
  const compile =
    'If the project needs a compiler, run `npm install --save-dev tsx`, ' +
    'or name the compiled file, such as dist/jobs.js.'
  if (code === 'MODULE_NOT_FOUND' || (code === 'ERR_MODULE_NOT_FOUND' && !('url' in Object(cause))))
    return `Install the missing package. ${compile}`
  if (code === 'ERR_MODULE_NOT_FOUND' || code === 'ERR_UNSUPPORTED_DIR_IMPORT')
    return `Include the file extension in the import, as Node requires: \`./jobs.ts\`. ${compile}`
  if (code === 'ERR_UNSUPPORTED_TYPESCRIPT_SYNTAX')
    return `Rewrite the file without enums, namespaces and parameter properties. Node only strips types. ${compile}`
  // Node also reports decorators, and `import` in a CommonJS project, as syntax errors.
  if (code === 'ERR_UNKNOWN_FILE_EXTENSION' || cause instanceof SyntaxError)
    return `Node cannot run the file as it is written. ${compile}`
  return 'Correct the file. Running it with `node` fails too.'
}
