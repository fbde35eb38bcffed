/**
 * Extracts headings, links, tables and code blocks from Markdown pages.
 */

/** A fenced code block. `info` is the text after the opening backticks. */
export interface Block {
  readonly info: string
  readonly line: number
  readonly text: string
  /** The text of the HTML comment directly above the block, or the empty string. */
  readonly comment: string
}

/** A code block, which may be indented in a list, and the HTML comment directly above it. */
const BLOCK = /^(?: *<!--((?:(?!-->)[\s\S])*)-->\s*?\n)?( *)```([^\n]*)\n([\s\S]*?)^\2```$/dgm

/** The fenced code blocks of a page, in order. */
export function blocksOf(page: string): readonly Block[] {
  return [...page.matchAll(BLOCK)].map((found) => ({
    info: found[3] ?? '',
    line: page.slice(0, found.indices?.[4]?.[0]).split('\n').length,
    text: (found[4] ?? '').replaceAll(new RegExp(`^${found[2]}`, 'gm'), ''),
    comment: found[1]?.trim() ?? '',
  }))
}

/** The page without its code blocks. Line numbers do not change. */
export function withoutBlocks(page: string): string {
  return page.replaceAll(BLOCK, (block) => block.replaceAll(/[^\n]/g, ''))
}

/** The page with its code blanked out, because brackets in code are not links. */
export function proseOf(page: string): string {
  return withoutBlocks(page).replaceAll(/`[^`\n]*`/g, (code) => 'c'.repeat(code.length))
}

/** The targets of a page's links and images. */
export function linksOf(page: string): readonly string[] {
  return [...proseOf(page).matchAll(/\]\(([^)\s]+)(?:\s"[^"]*")?\)/g)].map(([, to]) => to ?? '')
}

/** The anchors that GitHub generates for a page's headings. */
export function anchorsOf(page: string): ReadonlySet<string> {
  const headings = [...withoutBlocks(page).matchAll(/^#+ (.+)$/gm)].map(
    ([, heading]) => heading ?? '',
  )
  return new Set(
    headings.map((heading) =>
      heading
        .toLowerCase()
        .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
        .replaceAll(' ', '-'),
    ),
  )
}

/** The sections of a page, keyed by their second-level headings. */
export function sectionsOf(page: string): ReadonlyMap<string, string> {
  const [, ...sections] = page.split(/^## /m)
  return new Map(
    sections.map((section) => {
      const end = section.indexOf('\n')
      return [section.slice(0, end).trim(), section.slice(end + 1)] as const
    }),
  )
}

/** The cells of every table row on a page, excluding header and separator rows. */
export function rowsOf(page: string): readonly (readonly string[])[] {
  const lines = page.split('\n')
  return lines
    .filter(
      (line, index) => line.startsWith('|') && !isSeparator(line) && !isSeparator(lines[index + 1]),
    )
    .map((line) =>
      line
        .slice(1, -1)
        .split('|')
        .map((cell) => cell.trim()),
    )
}

/** True for the separator between a table's header and its rows. */
function isSeparator(line: string | undefined): boolean {
  return /^\|[ :|-]+$/.test(line ?? '')
}

/** The `@example` blocks in a source file, with their line numbers. */
export function examplesOf(source: string): readonly Block[] {
  return [...source.matchAll(/^ *\* @example\n((?: *\* (?!@).*\n| *\*\n)+)/gm)].map((found) => ({
    info: 'ts fragment',
    line: source.slice(0, found.index).split('\n').length + 1,
    text: (found[1] ?? '').replaceAll(/^ *\* ?/gm, ''),
    comment: '',
  }))
}
