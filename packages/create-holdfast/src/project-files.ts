/**
 * Assembles the files of a new project and writes them.
 *
 * `templates/app` and `templates/services` are the projects with plain SQL, and both get the files in
 * `templates/common`. A folder such as `templates/app-kysely` has only the files that differ for that client.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { createManifest, type ProjectOptions, tarballOf, VENDORED } from './manifest.ts'
import { UsageError } from './usage-error.ts'

/** The contents of files, by their path in the project. */
export type Files = ReadonlyMap<string, string | Uint8Array>

const TEMPLATES_FOLDER = join(import.meta.dirname, '../templates')

/** Returns the sources and the `package.json` of a project. */
export function renderProject(options: ProjectOptions): ReadonlyMap<string, string> {
  const { template, db } = options
  const base = [...readTemplate('common'), ...readTemplate(template)]
  const overlay = db === 'sql' ? [] : readTemplate(`${template}-${db}`)
  // Generated migrations replace the handwritten ones, although their names differ.
  const replacesMigrations = overlay.some(isMigration)
  const files = new Map<string, string>()
  for (const { path, text } of [
    ...base.filter((file) => !(replacesMigrations && isMigration(file))),
    ...overlay,
  ]) {
    const earlier = path === 'README.md' ? files.get(path) : undefined
    const named = text.replaceAll('project-name', options.name)
    files.set(path, earlier === undefined ? named : `${earlier}\n${named}`)
  }
  return files.set('package.json', `${JSON.stringify(createManifest(options), undefined, 2)}\n`)
}

interface TemplateFile {
  readonly path: string
  readonly text: string
}

/** A leading underscore stands for a dot, because `npm pack` omits `.gitignore`. */
function readTemplate(name: string): readonly TemplateFile[] {
  const folder = join(TEMPLATES_FOLDER, name)
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .map((file) => ({
      path: relative(folder, file).replaceAll('\\', '/').replace(/^_/, '.'),
      text: readFileSync(file, 'utf8'),
    }))
}

function isMigration({ path }: TemplateFile): boolean {
  return path.includes('/migrations/')
}

/**
 * Returns the Holdfast packages from a folder of tarballs, as files in `vendor`.
 *
 * @throws UsageError if the folder or one of the tarballs is missing.
 */
export function readTarballs(folder: string | undefined): Files {
  if (folder === undefined)
    throw new UsageError(
      'Holdfast is not on the npm registry. Pass --packages with the folder of its tarballs, or use `npm run create` in a clone of its repository.',
    )
  return new Map(
    VENDORED.map(tarballOf).map((name) => {
      const file = join(folder, name)
      if (existsSync(file)) return [`vendor/${name}`, readFileSync(file)]
      throw new UsageError(
        `${file} does not exist. Run \`npm run pack\` in a clone of the Holdfast repository, and pass that folder as --packages.`,
      )
    }),
  )
}

/** Writes the files. It fails instead of overwriting one. */
export function writeFiles(folder: string, files: Files): void {
  for (const [path, contents] of files) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), contents, { flag: 'wx' })
  }
}
