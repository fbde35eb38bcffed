/**
 * Collects the documentation that `holdfast-dev` contains: the root pages, `docs/` and `examples/`.
 *
 * There is no public repository or site to link to, so the files keep the repository's layout and their
 * relative links still work. The repository's README is the package's README.
 */
import { existsSync, globSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path/posix'

const PATTERNS = [
  '*.md',
  'LICENSE',
  'docs/**/*.{md,svg,webp,json}',
  'examples/**/*.{md,svg,html,css,ts,js,sql,json,yaml,prisma,py,go,mod,sum}',
]
const EXCLUDED = [
  '**/node_modules/**',
  '**/package-lock.json',
  '**/*.test.js',
  // These pages are about developing and testing Holdfast itself.
  'CONTRIBUTING.md',
  'STYLE.md',
  'docs/design/{cluster-test,soak-test,mutants}.*',
]

/** Code is matched too, so that what looks like a link inside it stays as it is. */
const CODE_OR_LINK =
  /^ *(`{3,})[\s\S]*?^ *\1$|`[^`\n]*`|\[((?:`[^`\n]*`|[^[\]`])*)\]\(([^)\s#]+)[^)\s]*\)/gm

/** Returns the content of each file, by its path in the package. The working directory must be the repository. */
export function collectPackagedDocs(): ReadonlyMap<string, string | Buffer> {
  const paths = globSync(PATTERNS, { exclude: EXCLUDED }).map((path) => path.replaceAll('\\', '/'))
  const isPackaged = (target: string): boolean =>
    paths.some((path) => path === target || path.startsWith(join(target, '/')))
  return new Map(
    paths.map((path) => [
      path,
      path.endsWith('.md') ? unlinkOtherFiles(path, isPackaged) : readFileSync(path),
    ]),
  )
}

/** Returns the one page about the library, which the runtime contains too. Its links name the other package. */
export function createRuntimeGuide(): string {
  const page = 'docs/library/README.md'
  return readFileSync(page, 'utf8')
    .replaceAll(/^<!--[\s\S]*?-->\n+/gm, '')
    .replaceAll('```ts fragment', '```ts')
    .replaceAll(CODE_OR_LINK, (found, _fence, text: string | undefined, link: string | undefined) =>
      link === undefined
        ? found
        : `${text} (\`node_modules/holdfast-dev/${join(dirname(page), link)}\`)`,
    )
}

/** Returns a page in which each link to a file outside the package, such as a test, is plain text. */
function unlinkOtherFiles(page: string, isPackaged: (path: string) => boolean): string {
  return readFileSync(page, 'utf8').replaceAll(
    CODE_OR_LINK,
    (found, _fence, text: string | undefined, link: string | undefined) => {
      if (link === undefined) return found
      const target = join(dirname(page), link)
      // A URL is not a file. A mistyped link stays too, so that the test reports it.
      if (!existsSync(target) || isPackaged(target)) return found
      return `${text} (\`${target}\` in Holdfast's repository)`
    },
  )
}
