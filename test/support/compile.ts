/**
 * Type-checks source text as if it were part of this repository, and returns the compiler's errors.
 *
 * The files are written under `.holdfast/`, which git ignores. They must be inside the repository
 * so that they can import `'holdfast'` as a user does, and outside `node_modules`, where a package
 * cannot import itself by name.
 */
import { spawnSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'

/** One compiler error. */
export interface CompileError {
  readonly file: string
  readonly line: number
  /** All lines of the message. */
  readonly message: string
}

/** The compiler's timeout, in milliseconds. Only a hang takes this long. */
const COMPILE_MS_MAX = 600_000

/**
 * Type-checks `files` (path to text) with the repository's settings, under
 * `.holdfast/compile/<name>`.
 */
export function findCompileErrors(
  name: string,
  files: Readonly<Record<string, string>>,
): readonly CompileError[] {
  const folder = join('.holdfast', 'compile', name)
  rmSync(folder, { recursive: true, force: true })
  for (const [path, text] of Object.entries(files)) write(join(folder, path), text)
  write(
    join(folder, 'tsconfig.json'),
    JSON.stringify({ extends: '../../../tsconfig.json', include: ['**/*.ts'], exclude: [] }),
  )
  const tsc = join('node_modules', 'typescript', 'bin', 'tsc')
  // Each further thread would check the types that the files share again.
  const { status, stdout, error } = spawnSync(
    process.execPath,
    [tsc, '--project', folder, '--pretty', 'false', '--singleThreaded'],
    { encoding: 'utf8', timeout: COMPILE_MS_MAX },
  )
  if (error !== undefined) throw error
  const all = parse(stdout, folder)
  // Otherwise a failure without a source location would look like a successful compilation.
  if (status !== 0 && all.length === 0) throw new Error(`tsc exited with ${status}: ${stdout}`)
  return all
}

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}

/**
 * Parses errors of the form `path(12,3): error TS1: message`, including their indented continuation
 * lines.
 */
function parse(output: string, folder: string): CompileError[] {
  const blocks = output.split(/^(?=\S+\(\d+,\d+\): error )/m)
  return blocks.flatMap((block) => {
    const [, path, line, message] = /^(\S+)\((\d+),\d+\): error ([\s\S]*)$/.exec(block) ?? []
    if (path === undefined || message === undefined) return []
    const file = relative(folder, path).replaceAll('\\', '/')
    return [{ file, line: Number(line), message: message.trim() }]
  })
}
