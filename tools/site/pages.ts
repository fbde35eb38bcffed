/**
 * Collects the files of the site: the pages in `docs/`, and a page for every other file of the
 * repository that they link to. Links are rewritten to match, so the site needs no public repository.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, globSync, readFileSync, statSync } from 'node:fs'
import { dirname, extname, join, relative } from 'node:path/posix'

const IMAGE = /\.(svg|webp|png)$/
/** Code is matched too, so that what looks like a link or a comment inside it stays as it is. */
const CODE_COMMENT_OR_LINK =
  /^ *(?:````[\s\S]*?^````|```[\s\S]*?^ *```)$|<!--[\s\S]*?-->|`[^`\n]*`|\]\(([^)\s]+)\)/gm
const LANGUAGES = new Set(['ts', 'js', 'json', 'sql', 'sh', 'yaml', 'py', 'go'])

/** Returns the path of a repository file's page, relative to the root of the site. */
export function sitePathOf(file: string): string {
  const path = file.startsWith('docs/') ? file.slice('docs/'.length) : `source/${file}`
  if (IMAGE.test(file)) return path
  if (statSync(file).isDirectory()) return `${path}/files.md`
  return file.endsWith('.md') ? path.replace(/\bREADME\.md$/, 'index.md') : `${path}.md`
}

/** Returns the content of each file of the site, by its path. */
export function collectPages(): Map<string, string | Buffer> {
  const files = new Set(globSync(['docs/**/*.md', 'examples/*/README.md']))
  const pages = new Map<string, string | Buffer>()
  // A set's iterator also visits the files that are linked along the way.
  for (const file of files) {
    const content = IMAGE.test(file) ? readFileSync(file) : rewriteLinks(file, files)
    pages.set(sitePathOf(file), content)
  }
  return pages
}

function rewriteLinks(file: string, linked: Set<string>): string {
  const folder = statSync(file).isDirectory() ? file : dirname(file)
  return markdownOf(file).replaceAll(CODE_COMMENT_OR_LINK, (found, link: string | undefined) => {
    if (found.startsWith('<!--')) return ''
    if (link === undefined)
      return found.replace(/^( *```ts) fragment/, '$1').replace(/^```promql/, '```text')
    if (/^(https?:|mailto:|#)/.test(link)) return found
    const [path = '', anchor] = link.split('#')
    const named = join(folder, path).replace(/\/$/, '')
    if (!existsSync(named)) throw new Error(`${file} links to ${link}, which does not exist.`)
    const target = existsSync(join(named, 'README.md')) ? join(named, 'README.md') : named
    linked.add(target)
    const to = relative(dirname(sitePathOf(file)), sitePathOf(target))
    return `](./${to}${anchor === undefined ? '' : `#${anchor}`})`
  })
}

function markdownOf(file: string): string {
  if (statSync(file).isDirectory()) return `# ${file}\n\n${listFiles(file)}\n`
  const text = readFileSync(file, 'utf8')
  if (/^examples\/[^/]+\/README\.md$/.test(file))
    return `${text}\n## All files\n\n${listFiles(dirname(file))}\n`
  if (file.endsWith('.md')) return text
  const extension = extname(file).slice(1)
  const language = LANGUAGES.has(extension) ? extension : 'text'
  return `---\naside: false\n---\n\n# ${file}\n\n\`\`\`\`${language}\n${text}\`\`\`\`\n`
}

function listFiles(folder: string): string {
  return execFileSync('git', ['ls-files'], { cwd: folder, encoding: 'utf8' })
    .split('\n')
    .filter((file) => !/^(README\.md)?$|package-lock|\.(html|svg)$|(^|\/)\./.test(file))
    .map((file) => `- [\`${file}\`](${file})`)
    .join('\n')
}
