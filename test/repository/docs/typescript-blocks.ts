/**
 * Type-checks the TypeScript blocks of pages, and the `@example` comments of sources.
 * docs/contributing/documentation.md describes the conventions.
 */
import { resolve } from 'node:path'
import { read, type Source } from '../../architecture/source.ts'
import { findCompileErrors } from '../../support/compile.ts'
import { type Block, blocksOf, examplesOf } from './page.ts'

/** A block as a module. */
export interface Module {
  readonly file: string
  readonly text: string
  /** The compiler errors that do not count in this module. */
  readonly ignored?: RegExp
}

const UNUSED = /^TS(6133|6192|6196|6198):/
/** Also allows a type to be imported without the keyword `type`. */
const UNUSED_OR_TYPE_IMPORT = /^TS(6133|6192|6196|6198|1484|1485):/
const FILE_NAME = /^\/\/ file: ([\w./-]+\.ts)$/m
const EXAMPLE_CONTEXT = 'test/repository/docs/example-context.ts'
const SERVICE_OPTION_BY_FUNCTION = new Map([
  ['subscribe', 'subscriptions'],
  ['subscribeBatch', 'subscriptions'],
  ['follow', 'followers'],
  ['leader', 'leaders'],
  ['schedule', 'schedules'],
])

/** Returns a page's blocks as modules in a folder of their own, so that they can import each other. */
export function modulesOf({ path, text }: Source): readonly Module[] {
  const folder = path.replace(/\.md$/, '')
  const blocks = blocksOf(text).filter(
    ({ info, comment }) => /^ts( fragment)?$/.test(info) && !comment.startsWith('excerpt '),
  )
  const toModule = (code: string, { line }: Block): Module => ({
    file: `${folder}/${FILE_NAME.exec(code)?.[1] ?? `line-${line}.ts`}`,
    text: path.endsWith('/nextjs.md') ? withExtensions(code) : code,
  })
  return blocks.flatMap((block, index) => {
    const setup = /^setup\s([\s\S]*)/.exec(block.comment)?.[1] ?? ''
    if (FILE_NAME.test(setup)) return [toModule(setup, block), toModule(block.text, block)]
    const previous = blocks.slice(0, index).findLast(({ info }) => info === 'ts')
    const code = (setup.includes('// @block') ? setup : `${setup}\n// @block`)
      .replace('// @previous', () => previous?.text.replace(FILE_NAME, '') ?? '')
      .replace('// @block', () => block.text)
      .trimStart()
    return [{ ...toModule(code, block), ...(block.info === 'ts' ? {} : { ignored: UNUSED }) }]
  })
}

/** Next.js resolves imports as a bundler does, and refuses the extensions that the blocks need here. */
function withExtensions(code: string): string {
  return code.replaceAll(/'(\.\.?\/[\w./]+)'/g, "'$1.ts'")
}

/**
 * Returns the `@example` comments as modules. Each imports the names that it uses from its own
 * file, from `example-context.ts` or from the packages.
 */
export function exampleModulesOf(sources: readonly Source[]): readonly Module[] {
  const shared = [...publicExports(), ...read(EXAMPLE_CONTEXT).flatMap(exportsOf)]
  return sources.flatMap((source) =>
    examplesOf(source.text).map(({ line, text }) => {
      const code = placeInService(text)
      const imports = [...new Map([...exportsOf(source), ...shared])]
        .filter(([name]) => new RegExp(`(?<![.\\w])${name}\\b`).test(code))
        .filter(([name]) => !new RegExp(`^(export )?const ${name}\\b`, 'm').test(code))
        .map(([name, origin]) => `import { ${name} } from ${JSON.stringify(origin)}\n`)
      return {
        file: `${source.path}/line-${line}.ts`,
        text: imports.join('') + code,
        ignored: UNUSED_OR_TYPE_IMPORT,
      }
    }),
  )
}

/** Puts a subscription or a similar declaration in a service, which gives its handler a type. */
function placeInService(code: string): string {
  const option = SERVICE_OPTION_BY_FUNCTION.get(/^\w+(?=\()/.exec(code)?.[0] ?? '')
  if (option === undefined) return code
  return `service(contract('example', {}), database, { handlers: {}, ${option}: [\n${code}] })`
}

type Export = readonly [name: string, origin: string]

/** Returns the values and types that the packages export, according to `surface.txt`. */
function publicExports(): readonly Export[] {
  return read('tools/surface/surface.txt')
    .flatMap(({ text }) => text.split('\n\n'))
    .filter((section) => section.startsWith('## Exported '))
    .flatMap((section) => [...section.matchAll(/^(\S+) (\w+)$/gm)])
    .map(([, entryPoint = '', name = '']) => [name, entryPoint])
}

function exportsOf({ path, text }: Source): readonly Export[] {
  const declaration = /^export (?:declare |async )?(?:const|function|class|interface|type) (\w+)/gm
  const reexport = /^export \{ (?:\w+ as )?([a-z]\w*) \}/gm
  const matches = [...text.matchAll(declaration), ...text.matchAll(reexport)]
  return matches.map(([, name = '']) => [name, resolve(path)])
}

/** Returns the compiler's errors, each with the line of code that it is about. */
export function findTypeErrors(name: string, modules: readonly Module[]): readonly string[] {
  const files = Object.fromEntries(modules.map(({ file, text }) => [file, text]))
  return findCompileErrors(name, files)
    .filter(({ file, message }) => !modules.find((m) => m.file === file)?.ignored?.test(message))
    .map(
      ({ file, line, message }) =>
        `${file}: ${message}\n  at ${files[file]?.split('\n')[line - 1]?.trim()}`,
    )
}
